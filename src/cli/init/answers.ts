// Gets the first user and the hosts of the certificate for `emqttd init`, from flags or from questions in a terminal.
import { Effect, Result } from "effect"
import { userError } from "../../access/users/makeUser.ts"
import { ownHosts, readHosts } from "../../listener/certificates/hostNames.ts"
import { askLine, hasPerson } from "../../terminal/askLine.ts"
import { askPassword } from "../../terminal/askPassword.ts"
import { ExitCode, type ExitWith, exitWith } from "../../terminal/Exit.ts"
import { printNotice } from "../../terminal/printNotice.ts"
import { plain } from "../../terminal/render.ts"

export interface InitFlags {
  readonly user: string | undefined
  readonly hosts: string | undefined
  readonly noTls: boolean
}

export interface Answers {
  readonly user: string
  readonly password: string
  /** Empty if no certificate is wanted. */
  readonly hosts: ReadonlyArray<string>
}

const badUsage = (message: string) => exitWith(ExitCode.Usage, [`emqttd: ${plain(message)}`])

const hostsIn = (list: string) => readHosts(list.split(/[\s,]+/).filter((host) => host !== ""))

const hostsOfFlag = (list: string) =>
  Effect.catch(Effect.fromResult(hostsIn(list)), (error) => badUsage(`--hosts: ${error}`))

/** Runs before anything is written. */
export const checkFlags = Effect.fnUntraced(function* ({ hosts, noTls, user }: InitFlags) {
  if (user === undefined && !hasPerson()) {
    return yield* badUsage("there is no terminal for questions. Run: emqttd init --user NAME < password.txt")
  }
  if (hosts !== undefined && noTls) return yield* badUsage("--hosts and --no-tls do not fit. Remove one of the two.")
  if (hosts !== undefined) yield* hostsOfFlag(hosts)
})

const askOrEnd = (question: string): Effect.Effect<string, ExitWith> =>
  Effect.flatMap(
    askLine(question),
    (line) => line === undefined ? badUsage("the input has ended. Nothing was changed.") : Effect.succeed(line)
  )

const askHosts = Effect.gen(function* () {
  printNotice(
    `\nClients check the name or address in the certificate for TLS. This machine has:\n  ${ownHosts().join(", ")}`
  )
  for (;;) {
    const answer = yield* askOrEnd('Press Enter to take these, name others, or type "none" for no TLS: ')
    if (answer === "") return ownHosts()
    if (/^(none|no|n)$/i.test(answer)) return []
    const hosts = hostsIn(answer)
    if (Result.isSuccess(hosts)) return hosts.success
    printNotice(plain(hosts.failure))
  }
})

export const getAnswers = Effect.fnUntraced(function* (flags: InitFlags): Effect.fn.Return<Answers, ExitWith> {
  const user = flags.user ?? ((yield* askOrEnd("Name of the first user [mqtt]: ")) || "mqtt")
  const password = yield* Effect.catch(askPassword(plain(user)), ({ message }) => badUsage(message))
  const error = userError(user, password)
  if (error !== undefined) return yield* badUsage(`the user is not valid: ${error}`)
  if (flags.noTls) return { user, password, hosts: [] }
  if (flags.hosts !== undefined) return { user, password, hosts: yield* hostsOfFlag(flags.hosts) }
  return { user, password, hosts: flags.user === undefined ? yield* askHosts : ownHosts() }
})
