// Writes the files of a new client certificate for `emqttd ctl certificates client`. No existing file changes.
import { Effect, Exit } from "effect"
import * as fs from "node:fs"
import { errorCode } from "../../std/errors.ts"
import { ExitCode, exitWith } from "../../terminal/Exit.ts"
import { fileErrorReason } from "../../terminal/fileErrorReason.ts"
import { plain } from "../../terminal/render.ts"

const onFile = <A>(file: string, work: () => A, advice = "") =>
  Effect.catch(
    Effect.try(work),
    ({ cause }) =>
      errorCode(cause) === "EEXIST"
        ? exitWith(ExitCode.Refused, [
          `emqttd: ${plain(file)} exists already. Move it away, and run the command again.`
        ])
        : exitWith(ExitCode.InputOutput, [`emqttd: cannot write ${plain(file)}: ${fileErrorReason(cause)}${advice}`])
  )

const reserve = (file: string, mode: number) =>
  Effect.acquireRelease(onFile(file, () => fs.openSync(file, "wx", mode)), (handle, exit) =>
    Effect.sync(() => {
      fs.closeSync(handle)
      if (Exit.isFailure(exit)) fs.rmSync(file, { force: true })
    }))

/** The broker hands a key out only once, so both files are created before `issue` runs. */
export const saveClientFiles = Effect.fnUntraced(
  function* <A extends Readonly<Record<"certificate" | "key" | "serial", string>>, E, R>(
    name: string,
    issue: Effect.Effect<A, E, R>
  ) {
    // The broker refuses such a name and says why. Until then it must not lead into another folder.
    const stem = name.replace(/[/\\\0]/g, "_").slice(0, 64)
    const files = { certificate: `${stem}.crt`, key: `${stem}.key` }
    const handles = { key: yield* reserve(files.key, 0o600), certificate: yield* reserve(files.certificate, 0o644) }
    const { certificate, key, ...issued } = yield* issue
    const advice = `. The key is lost. Run: emqttd ctl certificates revoke --serial ${issued.serial}`
    for (const [part, text] of [["key", key], ["certificate", certificate]] as const) {
      yield* onFile(files[part], () => {
        fs.writeFileSync(handles[part], text)
        fs.fsyncSync(handles[part])
      }, advice)
    }
    return { ...issued, certificate_file: files.certificate, key_file: files.key }
  },
  Effect.scoped
)
