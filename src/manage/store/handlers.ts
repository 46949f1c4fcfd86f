// Asks each kind of state for its size and its damage.
import { Effect, Record } from "effect"
import { stateKinds } from "../../store/StoredState.ts"
import { asRefused } from "../errors.ts"
import { awaitDisk, changedNothing, type Handlers, logChange } from "../server/Handlers.ts"
import { nodeName, type Parts } from "../server/NodeParts.ts"
import type { StoreApi } from "./api.ts"

type Needs = Parts<"auditLog" | "currentSettings" | "journal" | "log" | "losses" | "state">

const maxLosses = 1_000

export const handlers: Handlers<typeof StoreApi, Needs> = (node) => ({
  status: Effect.fnUntraced(function* () {
    const bytes = yield* Effect.all(Record.map(node.state, ({ size }) => size))
    const { all, isLocked } = node.losses
    const listed = all.slice(0, maxLosses)
    const damage = yield* Effect.all(Record.map(node.state, (state) => state.damage(listed)))
    const losses = listed.map((loss) => ({
      node: nodeName(node),
      found_at: loss.foundAt,
      kinds: stateKinds.filter((kind) => damage[kind].has(loss)),
      subject: stateKinds.map((kind) => damage[kind].get(loss)).find((name) => name !== undefined) ?? null,
      table: loss.table,
      key: loss.key.map(String)
    }))
    return { bytes, locked: isLocked, losses_total: all.length, losses }
  }, Effect.mapError(asRefused)),
  acceptLosses: Effect.fnUntraced(function* () {
    const accepted = node.losses.acceptAll()
    yield* accepted === 0 ? changedNothing : logChange(node, "store: losses accepted", { losses: accepted })
    yield* awaitDisk(node)
    return { accepted }
  })
})
