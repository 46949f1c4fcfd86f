// The limits under which a client within the broker runs, such as a bridge. Its session needs all services of the
// broker, and the feature that owns the client needs none of them. So the feature only hands this object on.
import type { LimitsSettings, Settings } from "../../config/Settings.ts"
import { type ConnectionServices, outletFor } from "../connection/ConnectionServices.ts"
import { Incoming, type Publisher } from "../connection/publish/Incoming.ts"
import type { Publish } from "../publish/publish.ts"
import type { SessionHandle } from "../session/ClientConnection.ts"
import type { Outlet, OutletSocket } from "../session/outgoing/Outlet.ts"

export class Zone {
  /** For the core. */
  readonly services: ConnectionServices

  constructor(services: ConnectionServices) {
    this.services = services
  }

  /** The settings of the node, with the limits of the zone. */
  get settings(): Settings {
    return this.services.settings
  }

  get publish(): Publish {
    return this.services.publish
  }

  with(changes: Partial<Pick<ConnectionServices, "publish" | "publishLimits" | "settings">>): Zone {
    return new Zone({ ...this.services, ...changes })
  }

  outlet(socket: OutletSocket): Outlet {
    return outletFor(socket, this.services)
  }

  /** Takes the PUBLISH packets that the client receives from outside. */
  incoming(session: SessionHandle, client: Publisher, limits: LimitsSettings): Incoming {
    return new Incoming(this.services, session, client, limits)
  }
}
