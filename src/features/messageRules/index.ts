// Exports for other features: the contract of a sink, templates, values and dead letters.
export type { DeadLetters, RefusedResult } from "./DeadLetters.ts"
export { type Envelope, fieldsJson, hasBytes, labelOf, templateFields } from "./Envelope.ts"
export {
  type Keep,
  type OpenSink,
  SinkFailed,
  sinkFailed,
  type SinkHost,
  type SinkRefusal,
  type Verdict,
  wrongSetting
} from "./Sink.ts"
export { exactText, filledRaw } from "./sinks/filledRaw.ts"
export { Unfit } from "./sinks/writeFitting.ts"
export type { Statement } from "./sql/Syntax.ts"
export {
  bytesOf,
  decodedName,
  isList,
  jsonOf,
  newMap,
  partOf,
  textOf,
  textOfBytes,
  textOrBytes,
  type Value,
  type ValueMap
} from "./sql/Value.ts"
export {
  filled,
  filledBytes,
  filledText,
  invalidTemplate,
  isJsonTemplate,
  type Parsed,
  parseTemplate,
  type Template,
  valueAt
} from "./template.ts"
export { MessageRulesService } from "./MessageRulesService.ts"
export { maxPoolSize } from "./settings/sinkType.ts"
