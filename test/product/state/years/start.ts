// The clock has to be replaced before the broker's modules load.
// oxlint-disable-next-line import/no-unassigned-import
import "./fastClock.ts"

await import("./broker.ts")
