// Node.js loads this before Zigbee2MQTT. It replaces the driver of the adapter, and nothing else. Each message of the
// parent process becomes a ZCL report of a temperature.
const { EventEmitter } = require("node:events")
const herdsman = (file) => require(require.resolve(`zigbee-herdsman/dist/${file}`, { paths: [process.cwd()] }))
const { Zcl } = herdsman("index.js")

const unreachable = () => Promise.reject(new Error("the device sleeps"))
const radio = Object.assign(new EventEmitter(), {
  start: async () => "resumed",
  stop: async () => {},
  permitJoin: async () => {},
  supportsBackup: async () => false,
  getCoordinatorIEEE: async () => "0x00124b0000000000",
  getCoordinatorVersion: async () => ({ type: "stub", meta: {} }),
  getNetworkParameters: async () => ({ panID: 0x1a62, extendedPanID: "0xdddddddddddddddd", channel: 11 }),
  sendZclFrameToAll: async () => {},
  sendZclFrameToEndpoint: unreachable,
  sendZdo: unreachable
})
herdsman("adapter/index.js").Adapter.create = async () => radio

let sequence = 0
process.on("message", ({ address, celsius }) => {
  // Frame control, sequence number, "report attributes", attribute 0, type int16, value.
  const data = Buffer.from([0x18, ++sequence, 0x0a, 0, 0, 0x29, 0, 0])
  data.writeInt16LE(Math.round(celsius * 100), 6)
  const route = { endpoint: 1, destinationEndpoint: 1, groupID: 0, linkquality: 120, wasBroadcast: false }
  radio.emit("zclPayload", { ...route, address, clusterID: 0x402, data, header: Zcl.Header.fromBuffer(data) })
})
process.on("disconnect", () => process.exit(1))
