// The uploaded files of the cluster. The store keeps them and the cluster copies them, like users. Each node writes them
// into its folder `files`, where listeners, bridges and sinks read them like any other file.
// Invariant: an upload counts only when its file is complete in the folder.
import { randomUUID } from "node:crypto"
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs"
import * as path from "node:path"
import { errorCode } from "../../base/std/errors.ts"
import { InputError } from "../../base/std/InputError.ts"
import { databaseFiles } from "../../config/database/databasesIn.ts"
import { isUploadName, uploadsFolder } from "../../config/guard/filesFolder.ts"
import { type KeyError, pathsOf, tablesOf } from "../../config/guard/tablesOf.ts"
import type { Settings } from "../../config/Settings.ts"
import type { EventLog } from "../../metrics/EventLog.ts"
import { harmlessLimit, upkeepFailed } from "../../metrics/generalAlerts.ts"
import type { Journal } from "../../store/Journal.ts"
import { ReplicatedRecords } from "../../store/ReplicatedRecords.ts"
import { largestUploadBytes, type Upload, uploadKind } from "./Upload.ts"

export const maxUploads = uploadKind.limit()

/** Each node has all uploads in memory. Small ones do not count, so large CRLs never keep a certificate out. */
const maxLargeBytes = 48 * 2 ** 20

export const isLarge = ({ text }: Upload): boolean => text.length > largestUploadBytes

/** Only the broker's user can read the file. The workers of a node may write it at the same time. Throws. */
export const writeUpload = (folder: string, { name, text }: Upload): void => {
  const file = path.join(folder, name)
  // A start on a full disk keeps the uploads that are there.
  if (existsSync(file) && readFileSync(file, "utf8") === text) return
  mkdirSync(folder, { recursive: true, mode: 0o700 })
  const unfinished = path.join(folder, `.${randomUUID()}.pem`)
  try {
    writeFileSync(unfinished, text, { mode: 0o600, flag: "wx" })
    renameSync(unfinished, file)
  } finally {
    rmSync(unfinished, { force: true })
  }
}

export class Uploads extends ReplicatedRecords<Upload> {
  private readonly folder: string
  private readonly log: EventLog
  private readonly followers: Array<() => void> = []

  constructor(node: Settings["node"], journal: Journal, log: EventLog) {
    super(journal, uploadKind, uploadKind.limit)
    this.folder = uploadsFolder(node)
    this.log = log
  }

  all(): ReadonlyArray<Upload> {
    return [...this.entries.values()]
  }

  find(name: string): Upload | undefined {
    return this.entries.get(name)
  }

  /** Returns the batch of the journal, or the reason for a refusal. */
  put(upload: Upload): { readonly batch: number } | InputError {
    if (!this.hasRoomFor(upload.name)) {
      this.log.warning("upload refused: a limit was reached", { file: upload.name, limit: maxUploads }, harmlessLimit)
      return new InputError(`there are ${maxUploads} uploads already. Delete those that no setting uses`)
    }
    const large = [upload, ...this.all().filter(({ name }) => name !== upload.name)].filter(isLarge)
    if (isLarge(upload) && large.reduce((sum, { text }) => sum + text.length, 0) > maxLargeBytes) {
      this.log.warning("upload refused: a limit was reached", { file: upload.name, limit: "48 MiB" }, harmlessLimit)
      return new InputError("the uploads above 128 KiB may have 48 MiB together. Delete those that no setting uses")
    }
    return this.store(upload)
  }

  /** Returns undefined if there is no such upload. */
  remove(name: string): { readonly batch: number } | undefined {
    if (!this.entries.has(name)) return undefined
    try {
      rmSync(path.join(this.folder, name), { force: true })
    } catch (error) {
      this.log.error(
        "upload not deleted from its folder",
        { file: name, folder: this.folder, code: errorCode(error) },
        upkeepFailed
      )
    }
    for (const follower of this.followers) queueMicrotask(follower)
    return { batch: this.erase(name) }
  }

  /** `follower` is called after each new upload, and after each deletion. */
  follow(follower: () => void): void {
    this.followers.push(follower)
  }

  /** The uploads that these settings name, whether this node has them or not. */
  namedIn(settings: Settings): ReadonlyArray<{ readonly key: string; readonly name: string }> {
    const inKeys = tablesOf(settings).flat().flatMap((entry) =>
      pathsOf(entry).map((file) => ({ key: entry.key, file }))
    )
    return [...inKeys, ...databaseFiles(settings)]
      .filter(({ file }) => path.dirname(path.resolve(file)) === this.folder && isUploadName(path.basename(file)))
      .map(({ file, key }) => ({ key, name: path.basename(file) }))
  }

  /** Settings with such errors must wait for the uploads. The operator may also copy one into the folder. */
  missingIn(settings: Settings): ReadonlyArray<KeyError> {
    return this.namedIn(settings)
      .filter(({ name }) => !this.entries.has(name) && !existsSync(path.join(this.folder, name)))
      .map(({ key, name }) => ({ key, message: `this node has no upload ${name}` }))
  }

  /** Writes a stored upload into the folder, so a node that was restored from a backup has it too. */
  protected override restore(name: string, upload: Upload): void {
    if (this.writeFile(upload) === undefined) super.restore(name, upload)
  }

  /** The other node has checked the limit. After a split both sides keep their uploads, as revisions may name them. */
  protected override accept(_name: string, upload: Upload): boolean {
    return !(this.store(upload) instanceof InputError)
  }

  protected override acceptRemoval(name: string): boolean {
    this.remove(name)
    return true
  }

  private store(upload: Upload): { readonly batch: number } | InputError {
    const error = this.writeFile(upload)
    if (error !== undefined) return new InputError(error)
    const batch = this.write(upload.name, upload)
    // The cluster does not copy the records that are written while it passes one on, so the followers come later.
    for (const follower of this.followers) queueMicrotask(follower)
    return { batch }
  }

  /** Returns an error if the file cannot be written. */
  private writeFile(upload: Upload): string | undefined {
    try {
      writeUpload(this.folder, upload)
    } catch (error) {
      const code = errorCode(error)
      this.log.error("upload not written", { file: upload.name, folder: this.folder, code }, upkeepFailed)
      return `the upload cannot be written to ${this.folder} (${code})`
    }
    return undefined
  }
}
