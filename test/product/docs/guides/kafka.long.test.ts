// The guide to Kafka does its job, with Kafka's own tools.
import { assert, it } from "@effect/vitest"
import * as path from "node:path"
import { onTestFinished } from "vitest"
import { Kafka, kafkaStartMillis, kafkaVersions, missingKafka } from "../../../support/Kafka.ts"
import { cacheFolder, condaProgram, programAt } from "../../../support/serverProcess.ts"
import { canRunGuides, Guide } from "./Guide.ts"

const tools = {
  "kafka-topics.sh": "TopicCommand",
  "kafka-console-consumer.sh": "consumer.ConsoleConsumer",
  "kafka-console-producer.sh": "ConsoleProducer",
  "kafka-consumer-groups.sh": "consumer.group.ConsumerGroupCommand"
}

it.skipIf(missingKafka !== undefined)(
  "a message goes to Kafka, and a record to a device",
  { ...canRunGuides, timeout: kafkaStartMillis },
  async () => {
    const kafka = await Kafka.shared()
    onTestFinished(() => kafka.stop())
    const guide = new Guide("docs/guides/kafka.md")
    for (const port of [9092, kafka.port()]) await guide.forward(port, kafka.port())
    const java = programAt("java") ?? condaProgram("java", "java")
    const jars = path.join(cacheFolder(), `kafka-${kafkaVersions.newest}`, "*")
    const options = `-XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp '${jars}'`
    await guide.shell(
      Object.entries(tools).map(([name, main]) =>
        `${name}() { '${java}' ${options} org.apache.kafka.tools.${main} "$@"; }; export -f ${name}`
      ).join("\n")
    )
    await guide.run()
    assert.notInclude(await guide.shell("emqttd check; emqttd ctl kafka-sources test commands"), "warning")
    const groups = "kafka-consumer-groups.sh --bootstrap-server localhost:9092 --group emqttd-commands"
    await guide.shell("stop_broker")
    assert.match(await guide.shell(`${groups} --describe`), /^emqttd-commands +commands +\d +1 +1 +0 /m)
  }
)
