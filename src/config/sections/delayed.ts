// `[delayed]`: messages to `$delayed/SECONDS/TOPIC`.
import { integer, size, trueOrFalse } from "../settingCodecs.ts"
import { section, setting } from "../table.ts"

export const delayed = section({
  isLive: true,
  explanation: `
    The broker keeps a message to $delayed/SECONDS/TOPIC, and publishes it to TOPIC after that time
    (docs/reference/topics.md). The messages wait on disk. Above a limit a new one is refused with 0x97 Quota exceeded,
    and an MQTT 3 client is disconnected. The limits hold for each node, or for each of its workers. If one publisher
    fills max_messages or max_bytes, the others have a reserve of up to 15% (docs/reference/limits.md).`,
  fields: {
    enabled: setting("enabled", "Allow delayed messages", trueOrFalse, true, "uniform")`
      Whether clients may delay messages. false: topics that begin with $delayed/ are ordinary topics. Messages that
      wait already are still published.`,
    maxMessages: setting("max_messages", "Maximum delayed messages", integer(1, 10_000_000), 200_000)`
      Messages that may wait, {range}. Each takes about 0.5 KiB of memory beside its topic.`,
    maxBytes: setting("max_bytes", "Maximum size of all delayed messages", size("1KiB", "64GiB"), "128MiB")`
      The size of the messages that may wait, {range}.`,
    maxMessagesPerPublisher: setting(
      "max_messages_per_publisher",
      "Maximum messages per publisher",
      integer(1, 10_000_000),
      50_000
    )`
      Messages of one publisher that may wait, {range}. All clients with the same user name are one publisher. Without a
      user name the client id counts.`,
    maxBytesPerPublisher: setting(
      "max_bytes_per_publisher",
      "Maximum size per publisher",
      size("1KiB", "64GiB"),
      "32MiB"
    )`
      The size of the messages of one publisher, {range}.`
  }
})
