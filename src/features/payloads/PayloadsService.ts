// The service by which the API finds the checks of a node. It exists once the node has had a declaration.
import { Context } from "effect"
import type { PayloadChecks } from "./PayloadChecks.ts"

export class PayloadsService extends Context.Service<PayloadsService, PayloadChecks>()("emqttd/Payloads") {}
