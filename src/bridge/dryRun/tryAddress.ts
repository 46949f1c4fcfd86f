// Tries one address of a bridge, from its files to the first message. `emqttd bridge test` and the API use it.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import { remoteClientId } from "../../config/sessionIds.ts"
import type { BridgeSettings } from "../../config/Settings.ts"
import { remoteAccess } from "../remoteAccess.ts"
import { type DryRun, StepFailed, tryRemote } from "./tryRemote.ts"

export type AddressDryRun = Omit<DryRun, "access">

/** Returns the step that has failed, or undefined if all have worked. */
export const tryAddress = (dryRun: AddressDryRun): Effect.Effect<StepFailed | undefined> =>
  remoteAccess(dryRun.settings).pipe(
    Effect.provide(NodeFileSystem.layer),
    Effect.mapError(({ message }) => new StepFailed({ step: "settings", code: "", reason: message })),
    Effect.flatMap((access) => tryRemote({ ...dryRun, access })),
    Effect.match({ onFailure: (failure) => failure, onSuccess: () => undefined })
  )

/** A client id that does not disconnect the running bridge. `identity` is our name at remote brokers, if any. */
export const dryRunClientId = ({ clientId, name }: BridgeSettings, identity: string | undefined): string =>
  `${clientId || remoteClientId(identity ?? randomBytes(4).toString("hex"), name)}-test`
