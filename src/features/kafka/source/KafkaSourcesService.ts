// The key by which others find the Kafka sources of a node. It loads no code.
import { Context } from "effect"
import type { KafkaSources } from "./KafkaSources.ts"

export class KafkaSourcesService extends Context.Service<KafkaSourcesService, KafkaSources>()("emqttd/KafkaSources") {}
