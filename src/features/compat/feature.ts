// Compatibility with other brokers: the import of their settings, the copy of retained messages, and the API of EMQX.
import type { Feature } from "../../manage/feature/Feature.ts"
import { management } from "./management.ts"

export const compat: Feature = {
  name: "compat",
  management,
  uses: ["alerts", "messageRules"]
}
