// The test files that only `make release-check` runs: slow checks of packages and of the Helm chart, and long chaos runs.
// Each area keeps a test with real parts in CI. A file that runs in both imports test/support/releaseCheck.ts instead.

const groups = {
  "packages": ["release/{deno,npmPackage}"],
  "the Helm chart": ["helm/{chart,pods}"],
  "servers of other products": ["docs/guides/{keycloakDevices,singleSignOn}", "messageRules/sinks/mysqlLogin"],
  "long chaos runs": ["cluster/failures"]
}

export const releaseTests = Object.values(groups).flat().map((pattern) => `test/${pattern}.test.ts`)

/** These need root, systemd-nspawn and Podman, so they have a step of their own: `make test-platforms`. */
export const platformTests = ["test/platforms/*.test.ts"]

/** These need Java, Go, Rust and Python, so they have a step of their own: `make test-libraries`. */
export const libraryTests = ["test/libraries/*.test.ts", "test/docs/guides/clientLibraries.test.ts"]

/** This one takes 30 minutes, so it has a step of its own: `make test-installation`. */
export const installationTest = "test/installation/installation.test.ts"

/** These run with two versions of Kafka, so they have a step of their own: `make test-kafka`. */
export const kafkaTests = ["test/kafka/*.test.ts", "test/bridge/kafka/*.test.ts"]

/** No other step runs this one. */
export const kafkaFailoverTest = "test/kafka/failover.test.ts"
