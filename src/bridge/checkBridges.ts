// Finds errors in the files that bridges name, without connecting or running a program. `emqttd check` uses it. The
// broker starts despite such errors, because it reads the files before each attempt.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import type { BridgeSettings } from "../config/Settings.ts"
import { tlsError } from "../platform/outbound/dialTls.ts"
import { remoteAccess } from "./remoteAccess.ts"

/** One line for each error. */
export const checkBridges = (bridges: ReadonlyArray<BridgeSettings>): Effect.Effect<ReadonlyArray<string>> =>
  Effect.map(
    Effect.forEach(bridges, (bridge) =>
      Effect.match(remoteAccess({ ...bridge, passwordCommand: [] }), {
        onFailure: ({ message }) => [message],
        onSuccess: ({ tls }) => {
          const error = tls.ca === undefined && tls.certificate === undefined ? undefined : tlsError(tls)
          return error === undefined ? [] : [`bridges.${bridge.name}: ${error}`]
        }
      })),
    (errors) => errors.flat()
  ).pipe(Effect.provide(NodeFileSystem.layer))
