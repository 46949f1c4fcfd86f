// Runs the MQTT clients, such as `emqttd pub`. They do not use Effect, so they start quickly in scripts. Each failure prints
// one line on stderr. Exit code 2 means wrong usage; the others are those of the mosquitto clients.
import { hints, installationOf } from "../../base/platform/installation.ts"
import { errorMessage } from "../../base/std/errors.ts"
import { printError } from "../../base/terminal/StandardOutput.ts"
import { BrokerFailed, type Failure } from "../../manage/mqttClient/BrokerFailed.ts"
import { ClientArguments, UsageError } from "./ClientArguments.ts"
import { type ClientCommandName, clientCommands } from "./options.ts"

const exitCodeOf = (failure: Failure): number => {
  switch (failure._tag) {
    case "Unreachable":
      return 1
    case "Refused":
    case "Ended":
      return failure.reasonCode
    case "Lost":
    case "WrongPort":
      return 7
  }
}

const advice: ReadonlyMap<string, string> = new Map([
  ["ECONNREFUSED", "nothing listens there. Is the broker running?"],
  ["ENOENT", "there is no such socket. Is the broker running?"],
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

const portAdvice = {
  TLS: "Add --cafile FILE, or --tls-use-os-certs for a public CA",
  WebSocket: "This command needs the MQTT port, usually 1883, or 8883 with TLS"
}

/** The CONNACK reason codes of MQTT 3 and 5 that point to a wrong user name or password. */
const unauthorized = [4, 5, 0x86, 0x87]

const textOf = ({ address, advice: otherLogin, failure, message }: BrokerFailed): string => {
  if (failure._tag === "Refused" && unauthorized.includes(failure.reasonCode)) {
    return `${message}. -u NAME and -P PASSWORD say who you are${otherLogin === undefined ? "" : `. ${otherLogin}`}`
  }
  if (failure._tag === "WrongPort") return `${message}. ${portAdvice[failure.expects]}`
  if (failure._tag !== "Unreachable" || !advice.has(failure.code)) return message
  const isAwayHere = failure.code === "ENOENT" ||
    (failure.code === "ECONNREFUSED" && /^(?:localhost:|127\.|\[::1\]|\/|unix:)/.test(address))
  return `cannot connect to ${address}: ${advice.get(failure.code)}${
    isAwayHere ? ` ${hints[installationOf()].find}` : ""
  }`
}

const tell = (name: string) => (line: string): void => printError(`emqttd ${name}: ${line}`)

/** Only the code of one command is loaded. */
const loaders = {
  pub: async () => (await import("./pub.ts")).pub,
  sub: async () => (await import("./sub.ts")).sub,
  request: async () => (await import("./request.ts")).request,
  bench: async () => (await import("./bench/bench.ts")).bench
}

const runCommand = async (name: ClientCommandName, words: ReadonlyArray<string>): Promise<number> => {
  const args = new ClientArguments<string>(clientCommands[name].options, words)
  if (args.has("help")) {
    const { clientHelp } = await import("./clientHelp.ts")
    console.log(clientHelp(name))
    return 0
  }
  const warn = args.has("quiet") ? () => {} : tell(name)
  const run = await loaders[name]()
  try {
    return await run(args, warn)
  } catch (error) {
    if (!(error instanceof BrokerFailed)) throw error
    warn(textOf(error))
    return exitCodeOf(error.failure)
  }
}

/** Returns the exit code. */
export const runClient = async (name: ClientCommandName, words: ReadonlyArray<string>): Promise<number> => {
  try {
    return await runCommand(name, words)
  } catch (error) {
    tell(name)(errorMessage(error))
    if (!(error instanceof UsageError)) return 1
    printError(`Try 'emqttd ${name} --help'.`)
    return 2
  }
}
