// Writes the files of a new client certificate for `emqttd ctl certificates client`. No existing file changes.
// Invariant: a certificate whose key is not on disk is revoked, or the operator is told its serial number.
import { Effect, Exit, Predicate } from "effect"
import * as fs from "node:fs"
import * as path from "node:path"
import { errorCode, tryOr } from "../../../base/std/errors.ts"
import { ExitCode, exitWith, failIfInterrupted } from "../../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../../base/terminal/fileErrorReason.ts"
import { printNotice } from "../../../base/terminal/printNotice.ts"
import { plain } from "../../../base/terminal/render.ts"
import { newSerial } from "../../../broker/listener/certificates/newSerial.ts"
import type { KeyType } from "../../../config/sections/acme.ts"
import { ask } from "../../../manage/ctl/subcommand.ts"
import { Invalid, Refused } from "../../../manage/errors.ts"

export const onFile = <A>(file: string, work: () => A) =>
  Effect.catch(
    Effect.try(work),
    ({ cause }) =>
      errorCode(cause) === "EEXIST"
        ? exitWith(ExitCode.Refused, [
          `emqttd: ${plain(file)} exists already. Move it away, and run the command again.`
        ])
        : exitWith(ExitCode.InputOutput, [`emqttd: cannot write ${plain(file)}: ${fileErrorReason(cause)}`])
  )

const reserve = (file: string, mode: number) =>
  Effect.acquireRelease(onFile(file, () => fs.openSync(file, "wx", mode)), (handle, exit) =>
    Effect.sync(() => {
      fs.closeSync(handle)
      if (Exit.isFailure(exit)) fs.rmSync(file, { force: true })
    }))

const revokeCommand = (serial: string): string => `emqttd ctl certificates revoke --serial ${serial}`

/** Until the key is on disk, the file of the certificate has only this line. So it outlasts a crash of this command. */
const unfinished = (serial: string): string => `unfinished ${serial}\n`

/** Returns the serial number if a crash has left this file behind. */
const unfinishedIn = (file: string): string | undefined =>
  /^unfinished (\w+)\n/.exec(tryOr(() => fs.readFileSync(file, "latin1"), ""))?.[1]

/** The broker refuses a name with a slash and says why. Until then it must not lead into another folder. */
const filesOf = (name: string, folder: string) => {
  const stem = path.join(folder, name.replace(/[/\\\0]/g, "_").slice(0, 64))
  return { certificate: `${stem}.crt`, key: `${stem}.key` }
}

export const hasClientFiles = (name: string, folder: string): boolean => {
  const { certificate, key } = filesOf(name, folder)
  return tryOr(() => fs.statSync(key).size, 0) > 0 && unfinishedIn(certificate) === undefined
}

const revokeLost = Effect.fnUntraced(function* (name: string, serial: string) {
  const result = yield* ask((api) => api.certificates.revokeClients({ payload: { serial } }).pipe(Effect.isSuccess))
    .pipe(Effect.orElseSucceed(() => false))
  printNotice(
    result
      ? `emqttd: the key for ${plain(name)} is lost, so its certificate ${serial} is revoked.`
      : `emqttd: the broker may have issued a certificate for ${plain(name)} whose key is lost. Run: ${
        revokeCommand(serial)
      }`
  )
})

/** A remote node that refuses the API key has the same exit code (ctl/remoteNode.ts). */
const isRefusal = (error: unknown): boolean => {
  const reason = Predicate.hasProperty(error, "reason") ? error.reason : undefined
  const cause = Predicate.hasProperty(reason, "cause") ? reason.cause : undefined
  return error instanceof Invalid || error instanceof Refused ||
    (Predicate.hasProperty(cause, "exitCode") && cause.exitCode === ExitCode.Refused)
}

interface Wanted {
  readonly name: string
  readonly days?: number | undefined
  readonly key_type?: KeyType | undefined
  readonly tenant?: string | undefined
}

/** The broker hands a key out only once, so both files are created before the request. */
export const saveClientFiles = Effect.fnUntraced(function* (wanted: Wanted, folder = ".") {
  const files = filesOf(wanted.name, folder)
  const left = unfinishedIn(files.certificate)
  if (left !== undefined) {
    return yield* exitWith(ExitCode.Refused, [
      `emqttd: ${plain(files.certificate)} is from a run that has not finished. Delete it and ${plain(files.key)}, ` +
      `and revoke its certificate: ${revokeCommand(left)}`
    ])
  }
  const handles = { key: yield* reserve(files.key, 0o600), certificate: yield* reserve(files.certificate, 0o644) }
  const write = (part: keyof typeof files, text: string) =>
    onFile(files[part], () => {
      const bytes = Buffer.from(text)
      for (let at = 0; at < bytes.length;) at += fs.writeSync(handles[part], bytes, at, bytes.length - at, at)
      fs.fsyncSync(handles[part])
    })
  const payload = { ...wanted, serial: newSerial() }
  yield* write("certificate", unfinished(payload.serial))
  let atRisk: string | undefined = payload.serial
  return yield* Effect.gen(function* () {
    const { certificate, key, ...issued } = yield* ask((api) =>
      Effect.tapError(api.certificates.issueClient({ payload }), (error) =>
        Effect.sync(() => {
          if (isRefusal(error)) atRisk = undefined
        }))
    )
    yield* write("key", key)
    yield* write("certificate", certificate)
    return { ...issued, certificate_file: files.certificate, key_file: files.key }
  }).pipe(Effect.onError(() => atRisk === undefined ? Effect.void : revokeLost(wanted.name, atRisk)), failIfInterrupted)
}, Effect.scoped)
