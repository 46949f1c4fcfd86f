// Lets `emqttd init` offer a first channel. As `emqttd ctl channels add` does, it sends a test.
import { Effect, Record, Result } from "effect"
import { randomBytes } from "node:crypto"
import { printNotice } from "../../../base/terminal/printNotice.ts"
import { plain } from "../../../base/terminal/render.ts"
import { noChannelAdvice } from "../../../manage/ctl/statusLines.ts"
import type { InitHost, InitStep } from "../../../manage/feature/Commands.ts"
import { channelForms, type ChannelType, channelTypes, typeFields } from "../settings/channels.ts"
import { tryChannel } from "./tryChannel.ts"

/** A topic tells no person, and its test needs a running broker. */
const offered = channelTypes.filter((type) => type !== "mqtt")

const askType = Effect.fnUntraced(function* ({ ask }: InitHost) {
  for (;;) {
    const answer = (yield* ask('Type of the channel, or "none" [none]: ')).toLowerCase().replace("e-mail", "email")
    if (/^(none|no|n|)$/.test(answer)) return undefined
    const type = offered.find((one) => one === answer)
    if (type !== undefined) return type
    printNotice(`Expected one of: ${offered.join(", ")}`)
  }
})

const askKeys = Effect.fnUntraced(function* ({ ask, askSecret }: InitHost, type: ChannelType) {
  const values: Record<string, string> = { type }
  if (type === "ntfy") {
    // The name of a topic is its only secret.
    const random = `https://ntfy.sh/emqttd-${randomBytes(12).toString("hex")}`
    values["url"] = (yield* ask(`URL of the topic [${random}]: `)) || random
    return values
  }
  for (const [key, example] of Object.entries(channelForms[type].needed)) {
    const label = Object.values(typeFields).find((one) => one.key === key)?.label ?? key
    values[key] = yield* example === "" ? askSecret(label) : ask(`${label}, as in ${example}: `)
  }
  const username = type === "email" ? yield* ask("User name at the mail server, or nothing: ") : ""
  return username === "" ? values : { ...values, username, password: yield* askSecret("Its password") }
})

/** Returns why the channel does not work. */
const testError = Effect.fnUntraced(function* (host: InitHost, name: string, values: Record<string, string>) {
  const tried = host.settingsWith(values)
  if (Result.isFailure(tried)) return tried.failure.join("; ")
  const currentSettings = tried.success
  const channel = currentSettings.channels.find((one) => one.name === name)
  if (channel === undefined) return `there is no channel ${name}`
  const { ok, steps } = yield* tryChannel(currentSettings.node.name, { currentSettings }, channel)
  return ok ? undefined : steps.at(-1)?.text
})

export const initStep: InitStep = {
  ask: Effect.fnUntraced(function* (host, { channels }) {
    if (channels.length > 0) return {}
    printNotice(
      "\nA channel tells you when the broker loses messages or locks clients out. Without one, nobody is told."
    )
    printNotice(`The types are ${offered.join(", ")}. ntfy reaches a phone, and needs no account.`)
    for (;;) {
      const type = yield* askType(host)
      if (type === undefined) return {}
      const values = Record.mapKeys(yield* askKeys(host, type), (key) => `channels.${type}.${key}`)
      const error = yield* testError(host, type, values)
      if (error === undefined) {
        printNotice(`The test is sent. ${type === "ntfy" ? "Open the URL to subscribe." : "Check that it arrives."}`)
        return values
      }
      printNotice(`The test has failed, so the channel is not stored: ${plain(error)}`)
    }
  }),
  row: ({ channels }) => ["channels", channels.map(({ name }) => name).join(", ") || noChannelAdvice]
}
