// The settings with which a listener lets only clients with a certificate in, and takes their user names from it. Pure.

/** `caFile` is the stored file with the broker's CAs for clients. */
export const requiringSettings = (listener: string, caFile: string): Readonly<Record<string, string>> => ({
  [`listeners.${listener}.ca`]: caFile,
  [`listeners.${listener}.client_certificate`]: "required",
  [`listeners.${listener}.authentication`]: "certificate"
})
