// Reads the path of the admin socket from the settings. It is a file of its own because it loads Effect.
import * as NodeFileSystem from "@effect/platform-node/NodeFileSystem"
import { Effect } from "effect"
import { adminSocketPath } from "../../manage/server/socket.ts"
import { locateNode } from "../ctl/locateNode.ts"

export const socketOfSettings = (file: string | undefined, data: string | undefined): Promise<string | undefined> =>
  locateNode(file, data === undefined ? [] : [{ path: ["node", "data_dir"], value: data, origin: "--data" }]).pipe(
    Effect.map((settings) => settings && adminSocketPath(settings)),
    Effect.provide(NodeFileSystem.layer),
    Effect.runPromise
  )
