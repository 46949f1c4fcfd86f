// Finds faults in the files that bridges name, without connecting or running a program. `emqttd check` uses it. The
// broker starts despite such faults, because it reads the files before each attempt.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import type { BridgeSettings } from "../config/Settings.ts"
import { tlsFault } from "../platform/dialTls.ts"
import { remoteAccess } from "./remoteAccess.ts"

/** One line for each fault. */
export const checkBridges = (bridges: ReadonlyArray<BridgeSettings>): Effect.Effect<ReadonlyArray<string>> =>
  Effect.map(
    Effect.forEach(bridges, (bridge) =>
      Effect.match(remoteAccess({ ...bridge, passwordCommand: [] }), {
        onFailure: ({ message }) => [message],
        onSuccess: ({ tls }) => {
          const fault = tls.ca === undefined && tls.certificate === undefined ? undefined : tlsFault(tls)
          return fault === undefined ? [] : [`bridges.${bridge.name}: ${fault}`]
        }
      })),
    (faults) => faults.flat()
  ).pipe(Effect.provide(NodeFileSystem.layer))
