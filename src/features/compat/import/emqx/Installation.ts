// Describes an installation of EMQX. Its release and the paths of its files affect the meaning of its settings.
import { statSync } from "node:fs"
import { basename, dirname, isAbsolute, resolve } from "node:path"
import { tryOr } from "../../../../base/std/errors.ts"

export interface Binding {
  /** "" means all addresses. */
  readonly address: string
  readonly port: number
}

export interface Installation {
  /** The major version. 1 is the original emqttd. */
  readonly release: number
  /** True if the tag of an image names the release. Otherwise the import concludes it from the keys. */
  readonly isReleaseKnown?: boolean
  /** True for a container. A file that is not found is then that of the image. */
  readonly isImage?: boolean
  /** True if the settings are a part of an installation on a machine. A file that is not found may then protect it. */
  readonly isInstalled?: boolean
  /** The directory that EMQX_ETC_DIR stands for. */
  readonly etc: string
  /** Returns the path on this machine of a file that the settings name, if it exists. */
  readonly find: (path: string) => string | undefined
  /** The ports that a container publishes, by its own ports. Undefined without a network of its own. */
  readonly published?: ReadonlyMap<number, Binding> | undefined
}

/** A file behind a closed directory counts as present, so reading it reports the error. */
export const mayExist = (path: string): boolean =>
  tryOr(() => statSync(path, { throwIfNoEntry: false }) !== undefined, true)

const ofEtc = /^(?:(?:\.\/|\/opt\/emqx\/)?etc|\/etc\/emqx)\//

/** Relative paths begin above `etc`. The files may also have been copied elsewhere. */
export const installationAround = (file: string, release: number): Installation => {
  const isSaved = basename(dirname(resolve(file))) === "configs" && file.endsWith(".hocon")
  const root = resolve(dirname(file), isSaved ? "../.." : "..")
  const near = isSaved ? resolve(root, "etc") : resolve(dirname(file))
  const etc = file.endsWith(".hocon") && !mayExist(resolve(near, "acl.conf")) ? "/etc/emqx" : near
  const find = (path: string) => {
    const candidates = [resolve(root, path), ...ofEtc.test(path) ? [resolve(etc, path.replace(ofEtc, ""))] : []]
    return (isAbsolute(path) ? candidates : candidates.toReversed()).find(mayExist)
  }
  return { release, etc, find }
}
