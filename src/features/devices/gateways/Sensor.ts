// A sensor or a gateway at one moment, in the shape of a device. Its reports stand in for connects and disconnects.
import { Device } from "../Device.ts"
import { neverSeen, pack } from "../DeviceRecord.ts"
import type { DeviceFacts } from "../state/decideStatus.ts"
import type { Report } from "./Report.ts"

export class Sensor extends Device {
  readonly report: Report
  /** Set while its gateway is down, or the node of that gateway. */
  readonly unreachable: DeviceFacts["unreachable"]

  constructor(id: string, report: Report, unreachable: DeviceFacts["unreachable"]) {
    const { cause = "", drops = 0, drops_since = 0, message_at, timeline = "" } = report
    const times = { first_seen_at: report.first_at, connected_at: report.online_at, disconnected_at: report.offline_at }
    super(id, pack({ ...neverSeen, ...times, cause, drops, drops_since, message_at, timeline }, false), undefined)
    this.report = report
    this.unreachable = unreachable
  }

  override get isOnline(): boolean {
    return this.report.is_online && this.unreachable === undefined
  }

  override get lastSeenAt(): number {
    return this.messageAt
  }

  override get reportedBy() {
    return { gateway: this.report.gateway ?? null, reported_name: this.report.name ?? null }
  }

  override facts(now: number, systemNow: number): DeviceFacts {
    return { ...super.facts(now, systemNow), isOnline: this.report.is_online, unreachable: this.unreachable }
  }
}
