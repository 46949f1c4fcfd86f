// Says what to do if the provider gives no refresh token, to the dashboard or to `emqttd ctl login`.

export const refreshTokenRemedy = (scopes: ReadonlyArray<string>): string =>
  scopes.includes("offline_access")
    ? "allow the grant refresh_token and the scope offline_access for this client at the provider"
    : "add offline_access to sso.scopes, or allow refresh tokens at the provider"
