// Gives the findings about the TLS set-ups of settings. It loads the code that examines them only if the
// settings name a certificate.
import { Effect } from "effect"
import { encryptedListeners } from "../../../config/httpListeners.ts"
import { outboundFiles } from "../../../config/outboundFiles.ts"
import type { Settings } from "../../../config/Settings.ts"
import type { TlsFinding } from "./TlsSetup.ts"

export const examinationCode = Effect.promise(() => import("./examineSettings.ts"))

const usesTls = (settings: Settings): boolean =>
  encryptedListeners(settings).length > 0 || settings.cluster.tls || outboundFiles(settings).length > 0

/** The errors and warnings about the files as they are on disk now. */
export const tlsFindings = (settings: Settings): Effect.Effect<ReadonlyArray<TlsFinding>> =>
  usesTls(settings) ? Effect.flatMap(examinationCode, (code) => code.examineSettings(settings)) : Effect.succeed([])

/** The errors that a change of the settings would bring. An older one must not block other changes. */
export const addedTlsErrors = Effect.fnUntraced(function* (former: Settings, next: Settings) {
  const found = yield* tlsFindings(next)
  if (!found.some(({ level }) => level === "error")) return []
  return (yield* examinationCode).newErrors(yield* tlsFindings(former), found)
    .map(({ message, setting }) => ({ key: setting, message }))
})
