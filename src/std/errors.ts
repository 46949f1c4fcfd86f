// Reads errors of the runtime and of libraries, which may throw any value.

export const errorMessage = (error: unknown): string => error instanceof Error ? error.message : String(error)

/** The code of the system or of TLS, such as ECONNREFUSED. "" if the error has none. */
export const errorCode = (error: unknown): string =>
  error instanceof Error && "code" in error && typeof error.code === "string" ? error.code : ""
