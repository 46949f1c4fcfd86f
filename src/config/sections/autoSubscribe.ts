// `[auto_subscribe]`: the subscriptions that each client gets when it connects.
import { choice, mqttText, textList, trueOrFalse } from "../settingCodecs.ts"
import { section, setting, tableList } from "../table.ts"

const topicFields = {
  filter: setting("filter", mqttText, "")`
    A topic filter, as in "commands/\${clientid}/#". Required. \${clientid}, \${username} and \${host} stand for the client
    id, the user name and the address.`,
  qos: setting("qos", choice([0, 1, 2]), 0)`
    The highest QoS with which the client gets the messages: 0, 1 or 2.`,
  noLocal: setting("no_local", trueOrFalse, false)`
    true: the client does not get its own messages.`,
  retainAsPublished: setting("retain_as_published", trueOrFalse, false)`
    true: messages keep the RETAIN flag of their publisher.`,
  retainHandling: setting("retain_handling", choice([0, 1, 2]), 0)`
    The client gets the retained messages at each connect (0), only if its session lacks the subscription (1), or never
    (2).`,
  users: setting("users", textList("user names"), [])`
    Only clients with one of these user names get the subscription. [] = all.`,
  zones: setting("zones", textList("names of zones"), [])`
    Only clients in one of these zones get the subscription. [] = all.`
}

export const autoSubscribe = section({
  isLive: true,
  explanation: `
    The broker subscribes each client to these filters when it connects, as if it had sent a SUBSCRIBE (docs/topics.md).
    A reload applies to clients that connect afterwards.`,
  fields: {
    topics: tableList("topics", "a list of tables with filter and qos", topicFields)`
      One table for each subscription.`
  }
})
