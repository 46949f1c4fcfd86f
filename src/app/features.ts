// The list of all features. Within each phase and event of a node, they take their turns in this order. A bridge brings
// messages in at once, so it follows the plugins and the message rules, which these messages must pass.
// Some features have a part in the core: every request passes the isolation of tenants, every part raises alerts,
// listeners need certificates, and the sessions of bridges and message rules are restored and moved with all others.
import { alerts } from "../features/alerts/feature.ts"
import { backups } from "../features/backups/feature.ts"
import { bridges } from "../features/bridges/feature.ts"
import { certificates } from "../features/certificates/feature.ts"
import { compat } from "../features/compat/feature.ts"
import { deadLetters } from "../features/deadLetters/feature.ts"
import { devices } from "../features/devices/feature.ts"
import { homeAssistant } from "../features/homeAssistant/feature.ts"
import { kafka } from "../features/kafka/feature.ts"
import { messageRules } from "../features/messageRules/feature.ts"
import { payloads } from "../features/payloads/feature.ts"
import { plugins } from "../features/plugins/feature.ts"
import { receipts } from "../features/receipts/feature.ts"
import { sso } from "../features/sso/feature.ts"
import { telemetry } from "../features/telemetry/feature.ts"
import { tenants } from "../features/tenants/feature.ts"
import { trace } from "../features/trace/feature.ts"
import type { Feature } from "../manage/feature/Feature.ts"

export const features: ReadonlyArray<Feature> = [
  plugins,
  payloads,
  alerts,
  messageRules,
  bridges,
  kafka,
  certificates,
  devices,
  receipts,
  deadLetters,
  tenants,
  sso,
  backups,
  homeAssistant,
  telemetry,
  trace,
  compat
]
