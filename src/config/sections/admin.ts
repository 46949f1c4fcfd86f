// `[admin]`: the management API of this node.
import type { Fields } from "../table.ts"
import { filePath } from "../settingCodecs.ts"

export interface AdminSettings {
  /** Path of the API's socket file, relative to the data directory; "" = none. */
  readonly socket: string
}

export const adminDefaults: AdminSettings = { socket: "emqttd.sock" }

export const admin: Fields<AdminSettings> = {
  socket: ["socket", filePath(`the path of a socket file, or "" for none`)]
}
