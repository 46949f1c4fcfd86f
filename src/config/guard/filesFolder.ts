// The folder `files` in the data directory. All paths of stored settings begin there, and uploads are written to it.
// A path that passes `pathError` stays in the folder, also after its links are resolved (no path traversal).
import { lstatSync, realpathSync } from "node:fs"
import * as path from "node:path"
import { isWindows } from "../../base/platform/windows/isWindows.ts"
import { errorCode } from "../../base/std/errors.ts"
import type { FileUse } from "../settingCodecs.ts"

export const filesFolderName = "files"

export const filesFolder = (dataDir: string): string => path.resolve(dataDir, filesFolderName)

/** All workers use the folder of the first one, whose data directory contains those of the others. */
export const uploadsFolder = ({ dataDir, worker }: { readonly dataDir: string; readonly worker: number }): string =>
  filesFolder(worker > 1 ? path.dirname(dataDir) : dataDir)

/** The name of an upload ends with a digest of its content. */
export const isUploadName = (name: string): boolean =>
  /^[A-Za-z0-9][\w.-]{0,63}-[0-9a-f]{12}\.(?:pem|proto|json)$/.test(name)

/** A file with such a name is uploaded as a schema of payloads, and any other as certificates or keys. */
export const isSchemaName = (name: string): boolean => /\.(?:proto|json)$/i.test(name)

/** An upload of CRLs, as PEM. That is 100,000 entries with serial numbers of 20 bytes and a reason. */
export const largestListBytes = 7.75 * 2 ** 20

/** The requests of the API and the dashboard that upload a file, and the size of their bodies. The file is in base64. */
export const uploadRequests = { targets: ["/api/v1/files", "/dashboard/change?path=files"], maxBytes: 11 * 2 ** 20 }

/** Windows takes these names for devices, and ignores a dot or a space at the end of a name. */
const specialOnWindows = /^(?:con|prn|aux|nul|com\d|lpt\d)(?:\.|$)|[. ]$/i

const isPlainName = (name: string): boolean => !/^\.{0,2}$/.test(name) && !(isWindows && specialOnWindows.test(name))

const isPlainPath = (given: string): boolean =>
  given.length <= 255 && !/[\\:]/.test(given) && given.split("/").every(isPlainName)

/** Resolves the links of the part that exists. Throws for a link that leads nowhere, because a write would follow it. */
const realPath = (file: string): string =>
  lstatSync(file, { throwIfNoEntry: false }) === undefined
    ? path.join(realPath(path.dirname(file)), path.basename(file))
    : realpathSync(file)

/** Returns why a stored setting may not have this path. */
export const pathError = (folder: string, given: string, kind: FileUse): string | undefined => {
  const location = `the folder "${filesFolderName}" of the data directory`
  if (!isPlainPath(given)) {
    const example = kind === "pem" || kind === "schema"
      ? "the name of an upload (emqttd ctl files add FILE)"
      : `"name.txt"`
    return `expected a path within ${location}, such as ${example}. Other paths belong in the settings file`
  }
  try {
    const real = realPath(path.join(folder, given))
    if (!real.startsWith(realPath(folder) + path.sep)) return `a link leads out of ${location}`
    // An error about a file of users or access rules quotes its lines, and a sink would write into the key.
    return kind !== "pem" && /\.(?:pem|key)$/i.test(real)
      ? "a file that ends with .pem or .key may have a private key, so it is only for certificates and keys"
      : undefined
  } catch (error) {
    return `the path cannot be resolved within ${location} (${errorCode(error)})`
  }
}
