// Vitest runs this file again before each test file. What it imports runs once in each worker.
// oxlint-disable-next-line import/no-unassigned-import
import "./reuseStoreThreads.ts"
