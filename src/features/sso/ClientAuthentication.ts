// Finds out how the provider wants the client secret: in the body, or by Basic authentication. Discovery lists the
// methods of the server, but a provider such as Authelia holds each client to one of them.
import * as oidc from "openid-client"

export type SecretMethod = "client_secret_post" | "client_secret_basic"

/** The body comes first if the provider lists it, because providers disagree about the encoding of Basic credentials. */
const methodsOf = ({ token_endpoint_auth_methods_supported: listed }: oidc.ServerMetadata): Array<SecretMethod> => {
  if (listed === undefined) return ["client_secret_basic", "client_secret_post"]
  const offered = (["client_secret_post", "client_secret_basic"] as const).filter((one) => listed.includes(one))
  return offered.length > 0 ? offered : ["client_secret_basic"]
}

const errorOf = (error: unknown): string | undefined => {
  if (error instanceof oidc.WWWAuthenticateChallengeError) return "invalid_client"
  return error instanceof oidc.ResponseBodyError ? error.error : undefined
}

export class ClientAuthentication {
  /** The method that the provider has accepted last. */
  accepted: SecretMethod | undefined
  /** The client secret in each form in which it was sent. */
  readonly secrets: Set<string>
  private readonly methods: ReadonlyArray<{ readonly name: SecretMethod; readonly configuration: oidc.Configuration }>

  /** Without a secret, the client is a public one. */
  constructor(server: oidc.ServerMetadata, secret: string, configure: (method: oidc.ClientAuth) => oidc.Configuration) {
    this.secrets = new Set([secret])
    const byBasic: oidc.ClientAuth = (server, client, body, headers) => {
      oidc.ClientSecretBasic(secret)(server, client, body, headers)
      const [, basic = ""] = headers.get("authorization")?.split(" ") ?? []
      this.secrets.add(basic).add(atob(basic).replace(/^[^:]*:/, ""))
    }
    this.methods = secret === ""
      ? [{ name: "client_secret_post", configuration: configure(oidc.None()) }]
      : methodsOf(server).map((name) => ({
        name,
        configuration: configure(name === "client_secret_basic" ? byBasic : oidc.ClientSecretPost(secret))
      }))
  }

  /** A provider checks the client first, so a code or refresh token is still valid after `invalid_client`. */
  async send<A>(request: (configuration: oidc.Configuration) => Promise<A>): Promise<A> {
    const isAccepted = ({ name }: { readonly name: SecretMethod }) => Number(name === this.accepted)
    let refusal: unknown
    for (const { configuration, name } of this.methods.toSorted((one, other) => isAccepted(other) - isAccepted(one))) {
      try {
        const response = await request(configuration)
        this.accepted = name
        return response
      } catch (error) {
        const code = errorOf(error)
        if (code === "invalid_grant") this.accepted = name
        // A provider that does not understand the second method must not hide a wrong secret.
        if (code !== "invalid_client" && !(code === "invalid_request" && refusal !== undefined)) throw error
        refusal ??= error
      }
    }
    throw refusal
  }
}
