// Makes the host program's function `onMessage` a plugin, which gets each message before the plugins of the directory
// do.
// Invariant: a failure refuses only its own message, whatever `[plugins]` says, and never switches the function off.
import { Effect } from "effect"
import { withOwnBytes } from "../plugin/batch.ts"
import { type MessageInput, type Outcome, pass } from "../plugin/calls.ts"
import { HookMessage } from "../plugin/HookMessage.ts"
import type { PluginHost } from "../plugin/HostedPlugin.ts"
import type { Message } from "../plugin/PluginApi.ts"
import { readOutcome } from "../plugin/readOutcome.ts"
import { brokerError } from "./brokerError.ts"
import type { Calls } from "./Calls.ts"

const name = "onMessage"

const refused: Outcome = { _tag: "Refuse", reason: "onMessage has failed", reasonCode: undefined }

/** The input must have bytes of its own, because the host program may keep or change them. */
export const hostMessage = (input: MessageInput, calls: Calls): Message =>
  new HookMessage(input, (text) => calls.report(brokerError("broker_error", text)))

const outcomeOf = (result: unknown, input: MessageInput): Outcome => {
  const outcome = readOutcome(name, result, input)
  if (outcome._tag === "Failed") throw new TypeError(outcome.reason)
  return outcome
}

export const functionPlugin = (onMessage: (message: Message) => unknown, calls: Calls): PluginHost => ({
  info: { version: "", description: "", topics: [], hooks: [name] },
  takesBatches: false,
  drained: Effect.void,
  cancel: () => {},
  ask: (question, done) => {
    // The function may publish and wait for the result. So it must not be asked about the broker's own messages.
    if (question.hook !== name || question.input.clientId === "") return done(pass)
    const { input } = withOwnBytes(question)
    const outcome = calls.ask({
      name,
      call: () => onMessage(hostMessage(input, calls)),
      read: (result) => outcomeOf(result, input),
      otherwise: refused
    })
    if (outcome instanceof Promise) void outcome.then(done)
    else done(outcome)
  }
})
