/** Calls `work` for each item, with at most `width` calls at a time. */
export const inParallel = async <A>(
  items: ReadonlyArray<A>,
  width: number,
  work: (item: A) => Promise<unknown>
): Promise<void> => {
  const left = items.values()
  const worker = async () => {
    for (const item of left) await work(item)
  }
  await Promise.all(Array.from({ length: width }, worker))
}
