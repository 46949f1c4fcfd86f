// The scheduled backups of all nodes, in one directory on another disk.
import * as fs from "node:fs"
import * as path from "node:path"
import { assert } from "vitest"
import { run } from "../../cli/EmqttdProcess.ts"
import type { Diary } from "./Diary.ts"
import type { Machine } from "./Machine.ts"

const keep = 2

export class Backups {
  private readonly machines: ReadonlyArray<Machine>
  private readonly diary: Diary
  private readonly folder: string
  private readonly directory: string

  constructor(machines: ReadonlyArray<Machine>, diary: Diary, folder: string) {
    this.machines = machines
    this.diary = diary
    this.folder = folder
    this.directory = path.join(folder, "backups")
  }

  async switchOn(): Promise<void> {
    for (const machine of this.machines) {
      await machine.configure(`[backup]\ndirectory = "${this.directory}"\ninterval = "30s"\nkeep = ${keep}\n`)
    }
  }

  /** Each node replaces all its files, so none is left over from a power cut. Its newest backup can be restored. */
  async verify(): Promise<void> {
    const before = new Set(fs.readdirSync(this.directory))
    await this.diary.until("new backups replace all files", () => this.files().filter((file) => before.has(file)))
    for (const { name } of this.machines) {
      const own = this.backupsOf(name)
      assert.includeMembers([keep, keep + 1], [own.length], `the backups of ${name}: ${own}`)
      const [copy, data] = [path.join(this.folder, `${name}.sqlite`), path.join(this.folder, `${name}-restored`)]
      fs.linkSync(path.join(this.directory, own.at(-1)!), copy)
      const store = async (...args: ReadonlyArray<string>) => {
        const { code, stderr, stdout } = await run(["store", ...args, "--data", data], { cwd: this.folder })
        assert.strictEqual(code, 0, `store ${args[0]} of the backup of ${name}: ${stderr}${stdout}`)
      }
      await store("restore", copy)
      await store("check")
      await store("export", `${data}.ndjson`)
      assert(fs.readFileSync(`${data}.ndjson`).includes("globex"), `the backup of ${name} has the tenants`)
    }
  }

  /** Returns the function that deletes the present files of the machine. The broker leaves those of a lost disk alone. */
  ofLostDisk({ name }: Machine): () => void {
    const own = this.backupsOf(name)
    return () => own.forEach((file) => fs.rmSync(path.join(this.directory, file)))
  }

  private backupsOf(name: string): ReadonlyArray<string> {
    return this.files().filter((file) => file.startsWith(`${name}@test-`) && file.endsWith(".sqlite"))
  }

  private files(): ReadonlyArray<string> {
    return fs.readdirSync(this.directory).sort()
  }
}
