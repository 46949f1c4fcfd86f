// Says whether the settings that gave a client its tenant, or none, have changed since its login.
import type { PeerCertificate } from "../../base/platform/Tcp.ts"
import type { Settings } from "../../config/Settings.ts"
import { type AuthenticationInForce, chainFor } from "../authentication/Authentication.ts"
import type { Subject } from "../rules/Rule.ts"

export const misplaced = "the settings that name its tenant have changed"

/** `settings` belong to `authentication`. By default they are those in force. */
export const isMisplaced = (
  authentication: AuthenticationInForce,
  subject: Subject,
  certificate: PeerCertificate | undefined,
  settings?: Settings
): boolean =>
  authentication.tenantGate?.isMisplaced(subject, certificate, settings) === true ||
  !chainFor(authentication, subject.listener ?? "").keepsTenant(subject)
