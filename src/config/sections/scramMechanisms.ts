// The supported SCRAM mechanisms with their registered names (RFC 5802, RFC 7677), as used in the settings and in
// CONNECT.
export const scramMechanisms = ["SCRAM-SHA-1", "SCRAM-SHA-256", "SCRAM-SHA-512"] as const
export type ScramMechanism = (typeof scramMechanisms)[number]
