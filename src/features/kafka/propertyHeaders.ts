// The headers that carry the properties of MQTT 5 for requests and responses. The sink writes them, and the source
// reads them.

export const responseTopicHeader = "mqtt-response-topic"
export const correlationDataHeader = "mqtt-correlation-data"
export const contentTypeHeader = "mqtt-content-type"
