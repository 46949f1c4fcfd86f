// Runs `emqttd pub`, `sub` and `bench`. They do not use Effect, so they start quickly in scripts.
// Invariant: each failure prints one line on stderr. Exit code 2 means wrong usage; the others are those of the
// mosquitto clients.
import { BrokerFailed, type Failure } from "../../bridge/client/BrokerFailed.ts"
import { errorMessage } from "../../std/errors.ts"
import { ClientArguments, UsageError } from "./ClientArguments.ts"
import { benchOptions, type ClientCommandName, type ClientOption, pubOptions, subOptions } from "./options.ts"
import { printError, type Warn } from "./printError.ts"

const exitCodeOf = (failure: Failure): number => {
  switch (failure._tag) {
    case "Unreachable":
      return 1
    case "Refused":
    case "Ended":
      return failure.reasonCode
    case "Lost":
      return 7
  }
}

const advice: ReadonlyMap<string, string> = new Map([
  ["ECONNREFUSED", 'nothing listens there. Is the broker running? "emqttd" starts one'],
  ["ENOENT", 'there is no such socket. Is the broker running? "emqttd" starts one'],
  ["ENOTFOUND", "no such host"],
  ["EAI_AGAIN", "the host name cannot be resolved now"],
  ["ETIMEDOUT", "no response"],
  ["DEPTH_ZERO_SELF_SIGNED_CERT", "its certificate is self-signed. Name it with --cafile if you trust it"],
  ["SELF_SIGNED_CERT_IN_CHAIN", "its certificate is from an unknown CA. Name the CA with --cafile"],
  ["UNABLE_TO_VERIFY_LEAF_SIGNATURE", "its certificate is from an unknown CA. Name the CA with --cafile"],
  [
    "UNABLE_TO_GET_ISSUER_CERT_LOCALLY",
    "its certificate is from an unknown CA. Name the CA with --cafile"
  ],
  ["ERR_TLS_CERT_ALTNAME_INVALID", "its certificate is for another host name"],
  ["CERT_HAS_EXPIRED", "its certificate has expired"]
])

/** The CONNACK reason codes of MQTT 3 and 5 that point to a wrong user name or password. */
const unauthorized = [4, 5, 0x86, 0x87]

const textOf = ({ failure, message, address }: BrokerFailed): string => {
  if (failure._tag === "Refused" && unauthorized.includes(failure.reasonCode)) {
    return `${message}. -u NAME and -P PASSWORD say who you are`
  }
  const known = failure._tag === "Unreachable" ? advice.get(failure.code) : undefined
  return known === undefined ? message : `cannot connect to ${address}: ${known}`
}

const tell = (name: string) => (line: string): void => printError(`emqttd ${name}: ${line}`)

const orFailed = async (command: () => Promise<number>, warn: Warn): Promise<number> => {
  try {
    return await command()
  } catch (error) {
    if (!(error instanceof BrokerFailed)) throw error
    warn(textOf(error))
    return exitCodeOf(error.failure)
  }
}

/** Returns undefined if the user asked for the help, which is then printed. */
const argumentsOf = async <Name extends string>(
  command: ClientCommandName,
  options: { readonly [K in Name | "help"]: ClientOption },
  words: ReadonlyArray<string>
): Promise<ClientArguments<Name> | undefined> => {
  const args = new ClientArguments<Name | "help">(options, words)
  if (!args.has("help")) return args
  const { clientHelp } = await import("./clientHelp.ts")
  console.log(clientHelp(command))
  return undefined
}

const commands: {
  readonly [name in ClientCommandName]: (words: ReadonlyArray<string>) => Promise<number>
} = {
  pub: async (words) => {
    const args = await argumentsOf("pub", pubOptions, words)
    if (args === undefined) return 0
    const warn = args.has("quiet") ? () => {} : tell("pub")
    const { pub } = await import("./pub.ts")
    return await orFailed(() => pub(args, warn), warn)
  },
  sub: async (words) => {
    const args = await argumentsOf("sub", subOptions, words)
    if (args === undefined) return 0
    const warn = args.has("quiet") ? () => {} : tell("sub")
    const [{ sub }, { subRequest }] = await Promise.all([import("./sub.ts"), import("./subRequest.ts")])
    return await orFailed(() => sub(subRequest(args, warn), warn), warn)
  },
  bench: async (words) => {
    const args = await argumentsOf("bench", benchOptions, words)
    if (args === undefined) return 0
    const { bench } = await import("./bench/bench.ts")
    return await orFailed(() => bench(args, tell("bench")), tell("bench"))
  }
}

/** Returns the exit code. */
export const runClient = async (name: ClientCommandName, words: ReadonlyArray<string>): Promise<number> => {
  try {
    return await commands[name](words)
  } catch (error) {
    tell(name)(errorMessage(error))
    if (!(error instanceof UsageError)) return 1
    printError(`Try 'emqttd ${name} --help'.`)
    return 2
  }
}
