// The functions of the SQL of message rules. They have the names, arguments and results of EMQX's, so its rules work
// here. docs/reference/sql-functions.md lists the differences. A function throws nothing but RuleLimit. It has no
// result if an argument has the wrong type.
import { bitFunctions } from "./functions/bits.ts"
import { collectionFunctions } from "./functions/collections.ts"
import { conversionFunctions } from "./functions/conversions.ts"
import type { RuleFunction } from "./functions/define.ts"
import { encodingFunctions } from "./functions/encodings.ts"
import { mathFunctions } from "./functions/math.ts"
import { messageFunctions } from "./functions/message.ts"
import { patternFunctions } from "./functions/patterns.ts"
import { sparkplugFunctions } from "./functions/sparkplug.ts"
import { sprintfFunctions } from "./functions/sprintf.ts"
import { textFunctions } from "./functions/texts.ts"
import { timeFunctions } from "./functions/times.ts"

export const functions: ReadonlyMap<string, RuleFunction> = new Map(Object.entries({
  ...mathFunctions,
  ...conversionFunctions,
  ...textFunctions,
  ...patternFunctions,
  ...sprintfFunctions,
  ...collectionFunctions,
  ...encodingFunctions,
  ...sparkplugFunctions,
  ...bitFunctions,
  ...timeFunctions,
  ...messageFunctions
}))

/** The functions of EMQX that do not exist here, and what to do instead. */
const missing: ReadonlyArray<readonly [names: RegExp, advice: string]> = [
  [/^jq$/, "Use paths such as payload.a[1], FOREACH or a plugin"],
  [/^getenv$/, "Write the value into the rule"],
  [/^(?:schema_(?:en|de)code\w*|schema_check|(?:sparkplug|spb)_encode)$/, "A plugin can convert such payloads"],
  [/^sparkplug_decode$/, "Use spb_decode, which writes bytes_value in base64"],
  [/^spb_zip_kvs$/, "Use spb_metrics, which gives properties and rows as maps"],
  [/^mongo_date$/, "Use unix_ts_to_rfc3339"],
  [/^sqlserver_bin2hexstr$/, "Use bin2hexstr(bytes, '0x')"],
  [
    /^(?:map_to_redis_hset_args|join_to_sql_values_string)$/,
    "Give each value a placeholder of its own in the template"
  ],
  [/^term_(?:en|de)code$/, "Use json_encode and json_decode"],
  [/^(?:proc_dict|kv_store)_(?:get|put|del)$/, "A plugin can keep state between messages"],
  [/^contains_topic(?:_match)?$/, "Use topic_match"]
]

/** Undefined: EMQX has no such function either. */
export const whyMissing = (name: string): string | undefined => {
  const advice = missing.find(([names]) => names.test(name))?.[1]
  return advice && `${name} is a function of EMQX that this broker does not have. ${advice}`
}
