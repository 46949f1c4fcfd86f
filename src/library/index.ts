// The module `emqttd`: the broker as a library. docs/reference/library.md describes it. We promise to keep all that
// this file exports.
import type { Broker, BrokerOptions } from "./LibraryApi.ts"
import { startEmbedded } from "./startEmbedded.ts"

export type * from "../features/plugins/PluginApi.ts"
export type { BrokerSettings } from "../../packaging/generated/BrokerSettings.ts"
export type * from "./LibraryApi.ts"

/**
 * Starts a broker in this process. By default it listens on a free port of 127.0.0.1, keeps its data in memory, and
 * writes no log. Rejects with a `BrokerError` if it cannot start.
 */
export const createBroker = (options: BrokerOptions = {}): Promise<Broker> => startEmbedded(options)
