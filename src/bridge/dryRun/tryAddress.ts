// Tries one address of a bridge, from its files to the first message. `emqttd bridge test` and the API use it.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import { randomBytes } from "node:crypto"
import { peerClientId } from "../../config/bridgeNames.ts"
import type { BridgeSettings } from "../../config/Settings.ts"
import { peerAccess } from "../peerAccess.ts"
import { type DryRun, StepFailed, tryPeer } from "./tryPeer.ts"

export type AddressDryRun = Omit<DryRun, "access">

/** Returns the step that has failed, or undefined if all have worked. */
export const tryAddress = (dryRun: AddressDryRun): Effect.Effect<StepFailed | undefined> =>
  peerAccess(dryRun.settings).pipe(
    Effect.provide(NodeFileSystem.layer),
    Effect.mapError(({ message }) => new StepFailed({ step: "settings", code: "", reason: message })),
    Effect.flatMap((access) => tryPeer({ ...dryRun, access })),
    Effect.match({ onFailure: (failure) => failure, onSuccess: () => undefined })
  )

/** A client id that does not disconnect the running bridge. `identity` is the broker's name at its peers, if it has one. */
export const dryRunClientId = ({ clientId, name }: BridgeSettings, identity: string | undefined): string =>
  `${clientId || peerClientId(identity ?? randomBytes(4).toString("hex"), name)}-test`
