// Checks the settings of a Kafka source. It opens no connection.
import { Result } from "effect"
import type { KeyError } from "../../../config/guard/tablesOf.ts"
import type { KafkaTarget } from "../client/KafkaTarget.ts"
import { kafkaErrors } from "../settings/kafkaFields.ts"
import type { KafkaSourceSettings } from "../settings/kafkaSources.ts"
import { kafkaTarget } from "../settings/kafkaTarget.ts"
import { Mapping } from "./Mapping.ts"

export interface CheckedSource {
  readonly settings: KafkaSourceSettings
  readonly target: KafkaTarget
  readonly mapping: Mapping
}

export const checkSource = (settings: KafkaSourceSettings): Result.Result<CheckedSource, ReadonlyArray<KeyError>> => {
  const table = `kafka_sources.${settings.name}`
  const target = kafkaTarget(table, settings)
  const mapping = Mapping.of(settings)
  const errors = [
    ...kafkaErrors(settings),
    ...settings.topic === "" ? [{ key: "topic", message: "expected the name of a Kafka topic" }] : [],
    ...Result.isFailure(mapping) ? [mapping.failure] : []
  ].map(({ key, message }) => ({ key: `${table}.${key}`, message }))
  if (!/^[\w-]{1,64}$/.test(settings.name)) {
    errors.push({ key: table, message: "a source's name has 1 to 64 letters a-z, digits, - and _" })
  }
  return errors.length === 0 && Result.isSuccess(target) && Result.isSuccess(mapping)
    ? Result.succeed({ settings, target: target.success, mapping: mapping.success })
    : Result.fail(errors)
}
