// Asks another node for its part of the entities. Each node of a cluster loads this file.
import { requestKind } from "../../cluster/requests/RequestKind.ts"
import type { Report } from "./report.ts"

export const reportRequest = requestKind<undefined, Report>("home assistant report")
