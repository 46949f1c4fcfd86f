// The account for the dashboard that `emqttd init` makes. It never gets the password of the MQTT user by itself.
import { Clock, Effect, Result } from "effect"
import { readFileSync } from "node:fs"
import {
  accountNameError,
  accountPasswordError,
  hashAccountPassword,
  minPasswordLength
} from "../../access/accounts/Account.ts"
import { decodeText } from "../../base/platform/decodeText.ts"
import { askPassword } from "../../base/terminal/askPassword.ts"
import { ExitCode, exitWith } from "../../base/terminal/Exit.ts"
import { fileErrorReason } from "../../base/terminal/fileErrorReason.ts"
import { printNotice } from "../../base/terminal/printNotice.ts"
import { plain } from "../../base/terminal/render.ts"
import { askOrEnd, badUsage } from "./askOrEnd.ts"

export interface AccountFlags {
  readonly account: string | undefined
  readonly accountPasswordFile: string | undefined
}

export const accountFlagsError = ({ account, accountPasswordFile }: AccountFlags): string | undefined => {
  if (account === undefined) return accountPasswordFile && "--account-password-file needs --account NAME"
  if (accountPasswordFile === undefined && process.stdin.isTTY !== true) {
    return "there is no terminal to ask for the password of the account. Add --account-password-file FILE"
  }
  return accountNameError(account)
}

const askName = Effect.gen(function* () {
  printNotice("\nPeople log in to the dashboard with an account. It is separate from the user of your devices.")
  for (;;) {
    const name = (yield* askOrEnd('Name of the account, or "none" [admin]: ')) || "admin"
    if (/^(none|no|n)$/i.test(name)) return undefined
    const error = accountNameError(name)
    if (error === undefined) return name
    printNotice(error)
  }
})

const askValidPassword = Effect.fnUntraced(function* (name: string) {
  printNotice(`Choose a password with at least ${minPasswordLength} characters.`)
  for (;;) {
    const password = yield* Effect.catch(askPassword(`the account ${name}`), ({ message }) => badUsage(message))
    const error = accountPasswordError(password)
    if (error === undefined) return password
    printNotice(error)
  }
})

const readPassword = Effect.fnUntraced(function* (file: string) {
  const text = yield* Effect.catch(
    Effect.try(() => decodeText(readFileSync(file))),
    ({ cause }) => badUsage(`--account-password-file: cannot read ${file}: ${fileErrorReason(cause)}`)
  )
  if (Result.isFailure(text)) {
    return yield* badUsage(`--account-password-file: ${file}:${text.failure.line}: ${text.failure.message}`)
  }
  const [password = ""] = text.success.split("\n")
  const error = accountPasswordError(password)
  return error === undefined ? password : yield* badUsage(`--account-password-file: ${error}`)
})

/** Returns undefined if no account is wanted. `existing` has the names of the accounts in the store. */
export const firstAccount = Effect.fnUntraced(function* (
  { account, accountPasswordFile: file }: AccountFlags,
  existing: ReadonlyArray<string>,
  mayAsk: boolean
) {
  const name = account ?? (mayAsk && existing.length === 0 ? yield* askName : undefined)
  if (name === undefined) return undefined
  if (existing.includes(name)) {
    return yield* exitWith(ExitCode.Refused, [
      `emqttd: there is an account ${plain(name)} already. Choose another name.`
    ])
  }
  const passwordHash = yield* hashAccountPassword(
    yield* file === undefined ? askValidPassword(name) : readPassword(file)
  )
  return { name, passwordHash, role: "administrator", since: yield* Clock.currentTimeMillis } as const
})
