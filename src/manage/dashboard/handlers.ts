// Makes the links that log a browser in.
import { Effect } from "effect"
import { type Handlers, logChange } from "../server/Handlers.ts"
import type { Parts } from "../server/NodeParts.ts"
import type { DashboardApi } from "./api.ts"
import { makeLoginLink } from "./makeLoginLink.ts"

type Needs = Parts<"auditLog" | "currentSettings" | "httpAddresses" | "log" | "loginLinks">

export const handlers: Handlers<typeof DashboardApi, Needs> = (node) => ({
  link: () => Effect.tap(makeLoginLink(node), logChange(node, "login link made"))
})
