/** A stage for it-pipe: works on several items at once, and passes the results on in order. */
export function ahead<In, Out>(
  atOnce: number,
  work: (item: In) => Promise<Out>,
): (source: Iterable<In>) => AsyncIterable<Out> {
  return async function* (source) {
    const begun: Promise<Out>[] = []
    for (const item of source) {
      const result = work(item)
      // It may reject after the consumer has stopped reading.
      result.catch(() => undefined)
      begun.push(result)
      if (begun.length === atOnce) yield await begun.shift()!
    }
    for (const result of begun) yield await result
  }
}
