// A small file system in memory that a test can fill and free, as another program would.
import { execFileSync, spawnSync } from "node:child_process"
import * as fs from "node:fs"
import * as os from "node:os"
import * as path from "node:path"
import { errorCode } from "../../src/base/std/errors.ts"

/** For `onlyIf`. */
export const canMount = process.platform === "linux" &&
  spawnSync("unshare", ["-m", "mount", "-t", "tmpfs", "none", os.tmpdir()]).status === 0

const block = new Uint8Array(256 * 1024)

export class SmallDisk {
  readonly directory = fs.mkdtempSync(path.join(os.tmpdir(), "emqttd-disk-"))
  private readonly filler = path.join(this.directory, "filler")
  private filling: ReturnType<typeof setInterval> | undefined

  constructor(bytes: number) {
    execFileSync("mount", ["-t", "tmpfs", "-o", `size=${bytes},mode=755`, "tmpfs", this.directory])
  }

  get freeBytes(): number {
    const { bavail, bsize } = fs.statfsSync(this.directory)
    return bavail * bsize
  }

  /** Takes all free space. */
  fill(): void {
    try {
      while (this.freeBytes > 0) fs.appendFileSync(this.filler, block.subarray(0, this.freeBytes))
    } catch (error) {
      if (errorCode(error) !== "ENOSPC") throw error
    }
  }

  /** Also takes each byte that becomes free, until `free` is called. */
  keepFull(): void {
    this.fill()
    this.filling ??= setInterval(() => this.fill(), 2)
  }

  /** Gives back these bytes, or all. */
  free(bytes?: number): void {
    clearInterval(this.filling)
    this.filling = undefined
    if (bytes === undefined) fs.rmSync(this.filler, { force: true })
    else fs.truncateSync(this.filler, fs.statSync(this.filler).size - bytes)
  }

  remove(): void {
    this.free()
    execFileSync("umount", ["--lazy", this.directory])
    fs.rmdirSync(this.directory)
  }
}
