// Turns an exception within a sink into a failure that the operator sees. One value may have caused it, or the
// settings, so the failure is doubtful.
import { SinkFailed } from "../Sink.ts"

/** The text of an error may quote a value, so the message has only its type and its place. */
export const failureOfDefect = (defect: unknown): SinkFailed => {
  const { message = String(defect), name = "Error", stack = "" } = defect instanceof Error ? defect : {}
  const place = /^\s+at .*?([\w.-]+:\d+):\d+\)?$/m.exec(stack.replace(message, ""))?.[1]
  return new SinkFailed({
    trouble: "data",
    isDoubtful: true,
    message: `the sink has failed with a defect (${name}${place === undefined ? "" : ` at ${place}`})`,
    answer: message.replace(/\s+/g, " ").slice(0, 300)
  })
}
