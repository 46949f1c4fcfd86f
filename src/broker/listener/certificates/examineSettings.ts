// Reads the certificates that the settings name, and examines each set-up. It leaves out a file that cannot be read or
// parsed: the part that uses the file reports that, with the error of the runtime.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import { statSync } from "node:fs"
import { readPem } from "../../../access/readText.ts"
import { tryOr } from "../../../base/std/errors.ts"
import { encryptedListeners } from "../../../config/httpListeners.ts"
import { type NamedFile, type OutboundFiles, outboundFiles } from "../../../config/outboundFiles.ts"
import { isClustered } from "../../../config/sections/cluster.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { EventLog } from "../../../metrics/EventLog.ts"
import { readCertificates } from "../certificateFiles.ts"
import { examineTls, isParsable } from "./examineTls.ts"
import { systemNow, TlsInForce } from "./TlsInForce.ts"
import { clusterSetup, listenerSetup, type TlsSetup } from "./TlsSetup.ts"

export { newErrors } from "./examineTls.ts"

const read = ({ file, setting }: NamedFile) =>
  readPem(setting, file).pipe(
    Effect.orElseSucceed(() => undefined),
    Effect.map((text) => text === undefined ? undefined : { setting, file, text }),
    Effect.provide(NodeFileSystem.layer)
  )

const outboundSetups = (all: ReadonlyArray<OutboundFiles>): Effect.Effect<ReadonlyArray<TlsSetup>> =>
  Effect.forEach(
    all,
    ({ ca, certificate, table }) =>
      Effect.map(Effect.all([read(ca), read(certificate)]), ([ca, own]): TlsSetup => ({
        table,
        role: "client",
        own: own === undefined ? [] : [own],
        ca,
        peerCertificate: "required"
      }))
  )

const clusterSetups = Effect.fnUntraced(function* ({ cluster }: Settings) {
  if (!cluster.tls || !isClustered(cluster)) return []
  const ca = yield* read({ setting: "cluster.ca", file: cluster.ca })
  const own = yield* read({ setting: "cluster.certificate", file: cluster.certificate })
  return ca && own ? [clusterSetup(cluster, { ca: ca.text, certificate: own.text })] : []
})

export const examineSettings = Effect.fnUntraced(function* (settings: Settings) {
  const [ofListeners] = yield* Effect.partition(
    encryptedListeners(settings),
    ([table, one]) => Effect.map(readCertificates(one, settings), (files) => listenerSetup(table, one, files))
  )
  const setups = [...ofListeners, ...yield* clusterSetups(settings), ...yield* outboundSetups(outboundFiles(settings))]
  return setups.filter(isParsable).flatMap((one) => examineTls(one, systemNow()).findings)
    .filter(({ level }) => level !== "notice")
})

const versionOf = ({ file }: NamedFile): string =>
  tryOr(() => {
    const { ino, mtimeMs, size } = statSync(file)
    return `${ino} ${size} ${mtimeMs}`
  }, "")

/** Outbound connections read their files anew, so the files on disk are those in force. */
export class OutboundInForce {
  all: ReadonlyArray<TlsInForce> = []
  private version = ""

  /** Reads the files only if one has changed. */
  refresh(files: ReadonlyArray<OutboundFiles>, log: EventLog): Effect.Effect<void> {
    const version = JSON.stringify(files.map((one) => [one, versionOf(one.ca), versionOf(one.certificate)]))
    return version === this.version ? Effect.void : Effect.map(outboundSetups(files), (setups) => {
      this.all = setups.filter(isParsable).map((one) => new TlsInForce(log, one))
      this.version = version
    })
  }
}
