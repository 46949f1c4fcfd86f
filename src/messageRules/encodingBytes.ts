// Applies the key `bytes` of a message rule to the results on their way to a sink. The stored results keep their bytes,
// so a changed key also applies to results that wait or were dead-lettered.
import type { MessageRuleSettings } from "../config/Settings.ts"
import { withBase64 } from "./bytesIn.ts"
import type { Envelope } from "./Envelope.ts"
import type { RuleNotices } from "./RuleNotices.ts"
import type { Writer } from "./Sink.ts"

export const encodingBytes = (writer: Writer, { bytes, sink }: MessageRuleSettings, notices: RuleNotices): Writer => {
  if (bytes === "raw" || (bytes === "auto" && sink === "")) return writer
  const encoded = (result: Envelope): Envelope => {
    if (result.hasBytes !== true) return result
    if (bytes === "auto") notices.encoded(`Set bytes = "raw" to keep them, or bytes = "base64" to end this warning`)
    return { ...result, fields: withBase64(result.fields), hasBytes: false }
  }
  return { ...writer, write: (results) => writer.write(results.map(encoded)) }
}
