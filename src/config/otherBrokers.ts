// Recognises the settings files of other MQTT brokers, so that an error can name the command that converts them. Pure.

export type OtherBroker = "mosquitto" | "emq" | "emqttd" | "emqx"

/** The names by which people know these files. */
export const otherBrokerNames: { readonly [Kind in OtherBroker]: string } = {
  mosquitto: "Mosquitto",
  emq: "EMQ 2 to EMQX 4 (emq.conf)",
  emqttd: "the original emqttd (Erlang terms)",
  emqx: "EMQX 5 and later"
}

/** A block, or a key that EMQX 4 does not have. EMQX 5 has dotted lines too, so these prove nothing. */
const ofEmqx5 =
  /^[ \t]*(?:[a-z][\w."-]*[ \t]*\{|(?:node|cluster|mqtt|dashboard|log|listeners|authentication|authorization)[ \t]*[=:][ \t]*[{[]|listeners\.(?:tcp|ssl|wss?|quic)\.[\w"-]+(?:\.|[ \t]*[=:][ \t]*[{m])|(?:authentication|authorization|zones|flapping_detect|sys_topics|cluster\.discovery_strategy)\b[\w.]*[ \t]*=)/m
const ofEmqx4 =
  /^[ \t]*(?:(?:listener|zone|module|auth|mqtt\.(?:listener|session))\.[\w.-]+|(?:mqtt\.)?(?:allow_anonymous|acl_\w+)|cluster\.discovery|loaded_plugins)[ \t]*=/m

/** Returns undefined if the keys fit both EMQX 4 and 5. */
export const emqxReleaseOf = (text: string): 4 | 5 | undefined =>
  ofEmqx5.test(text) ? 5 : ofEmqx4.test(text) ? 4 : undefined

const signs: ReadonlyArray<readonly [kind: OtherBroker, sign: RegExp]> = [
  ["emqttd", /^\s*\[\s*\{\s*(?:kernel|sasl|emqttd|lager|esockd|mnesia|ssl)\s*,/],
  ["emqx", /^[ \t]*(?:rule_engine|connectors|actions|sources|bridges)(?:\.[\w"-]+)*[ \t]*(?:=[ \t]*)?\{/m],
  ["emqx", /^[ \t]*(?:rule_engine\.rules|(?:connectors|actions|sources)\.\w+)\.[\w"-]+\.\w/m],
  [
    "emq",
    /^[ \t]*(?:listener\.(?:tcp|ssl|ws|wss)\.\w+|mqtt\.\w+(?:\.\w+)*|module\.(?:rewrite|subscription)[\w.]*|node\.cookie|cluster\.discovery|allow_anonymous|acl_nomatch)[ \t]*=/m
  ],
  [
    "emqx",
    /^[ \t]*(?:node|cluster|mqtt|dashboard|authentication|authorization|listeners(?:\.\w+)*)[ \t]*(?:=[ \t]*)?[{[][ \t]*$/m
  ],
  ["emqx", /^[ \t]*listeners\.(?:tcp|ssl|ws|wss)\.\w+\.(?:bind|enable)\b/m],
  [
    "mosquitto",
    /^(?:# Config file for mosquitto)|^[ \t]*(?:listener \d+|port \d+|allow_anonymous (?:true|false)|persistence (?:true|false)|per_listener_settings (?:true|false)|(?:password_file|acl_file|include_dir|pid_file|log_dest|log_type|persistence_location|connection) \S)/m
  ],
  ["mosquitto", /^[ \t]*(?:max_\w+ \d|message_size_limit \d|(?:retain_available|queue_qos0_messages) (?:true|false))/m]
]

/**
 * Returns undefined for other files. Call it only for files that are not valid settings of emqttd, because some lines
 * are valid in both.
 */
export const otherBroker = (text: string): OtherBroker | undefined => {
  if (/^[ \t]*\[{1,2}[\w.-]+\]/m.test(text)) return undefined // a table of TOML
  const withoutErlangComments = text.replace(/^[ \t]*%.*$/gm, "")
  const found = signs.find(([kind, sign]) => sign.test(kind === "emqttd" ? withoutErlangComments : text))?.[0]
  return found === "emq" && emqxReleaseOf(text) === 5 ? "emqx" : found
}
