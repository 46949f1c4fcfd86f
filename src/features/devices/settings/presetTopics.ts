// The usual topic filter of each kind of gateway. The dashboard loads this too.

export const presetTopics = { zigbee2mqtt: "zigbee2mqtt/#", sparkplug: "spBv1.0/#" }
