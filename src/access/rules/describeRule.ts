// Makes one line for people from a built-in access rule: `deny publish to plant/+/set for user bob`.
import type { Schema } from "effect"
import { pairsOfClaims } from "./claimPairs.ts"

const maxLength = 200

const listed = (value: Schema.Json): string =>
  (Array.isArray(value) ? value : [value]).map((one) => typeof one === "string" ? one : JSON.stringify(one)).join(", ")

export const describeRule = (table: { readonly [key: string]: Schema.Json }): string => {
  const { action = "pubsub", binding, effect = "", topics = "all topics", ...rest } = table
  const conditions = Object.entries(rest).map(([key, value]) =>
    `${key} ${listed(key === "claims" ? pairsOfClaims(value) : value)}`
  ).join(" and ")
  const verb = action === "pubsub" ? "publish and subscribe" : listed(action)
  const text = `${binding === true ? "binding: " : ""}${listed(effect)} ${verb} to ${listed(topics)} for ${
    conditions || "all clients"
  }`
  return text.length > maxLength ? `${text.slice(0, maxLength).toWellFormed()}…` : text
}
