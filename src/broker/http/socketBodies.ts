// The requests that may have a large body on the admin socket. `emqttd ctl` loads this file too.
import { uploadRequests } from "../../config/guard/filesFolder.ts"

/** The largest payload of `emqttd ctl publish`. The broker reads its base64 in one step, and holds several copies of it. */
export const maxSocketPayload = 16 * 2 ** 20

export const socketBodies = {
  targets: [...uploadRequests.targets, "/api/v1/publish", "/api/v1/receipts"],
  maxBytes: Math.max(uploadRequests.maxBytes, 1.5 * maxSocketPayload)
}
