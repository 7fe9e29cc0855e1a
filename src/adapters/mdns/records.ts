import type { Answer } from 'dns-packet'
import type { Claimant } from './claim.ts'

/** The address, who answers with it, and that there is nothing else: without that, a client waits seconds for the other family. */
export function recordsOf(
  name: string,
  { address, site, node, priority }: Claimant,
  options: { readonly ttl: number; readonly flush: boolean },
): readonly [address: Answer, text: Answer, nothingElse: Answer] {
  const type = address.includes(':') ? 'AAAA' : 'A'
  return [
    { name, ...options, type, data: address },
    { name, ...options, type: 'TXT', data: `muster=${site},${node},${priority}` },
    { name, ...options, type: 'NSEC', data: { nextDomain: name, rrtypes: [type, 'TXT'] } },
  ]
}

/** Undefined if these records give the name no address, or withdraw it. */
export function claimantIn(records: readonly Answer[], name: string): Claimant | undefined {
  const named = records.filter(
    (record) => record.type !== 'OPT' && record.ttl !== 0 && record.name.toLowerCase() === name,
  )
  const dataOf = (type: 'A' | 'AAAA' | 'TXT'): string | undefined =>
    named.flatMap((record) => (record.type === type ? String(record.data) : []))[0]
  const address = dataOf('A') ?? dataOf('AAAA')
  if (address === undefined) return undefined
  const [, site = '', node = '', priority = '0'] =
    /^muster=(\w+),(\w+),(\d{1,3})\b/.exec(dataOf('TXT') ?? '') ?? []
  return { address, site, node, priority: Number(priority) }
}
