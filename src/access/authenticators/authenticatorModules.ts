// All authenticators with a folder, in the order of the manual. The code of each is loaded only if the settings use it.
// config/sections/authentication.ts lists their tables.
import type { AuthenticatorFactory } from "../authentication/AuthenticatorFactory.ts"

export const authenticatorModules = {
  client_id_file: () => import("./clientIdFile/authenticator.ts"),
  password_file: () => import("./passwordFile/authenticator.ts"),
  dynamic_security: () => import("./dynamicSecurity/authenticator.ts"),
  users: () => import("./users/authenticator.ts"),
  jwt: () => import("./jwt/authenticator.ts"),
  http: () => import("./http/authenticator.ts"),
  postgres: () => import("./postgres/authenticator.ts"),
  mysql: () => import("./mysql/authenticator.ts"),
  redis: () => import("./redis/authenticator.ts"),
  ldap: () => import("./ldap/authenticator.ts"),
  certificate: () => import("./certificate/authenticator.ts")
} satisfies Record<string, () => Promise<{ readonly makeAuthenticator: AuthenticatorFactory }>>
