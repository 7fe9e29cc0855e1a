// Proves who answers for a name, on a LAN in virtual time.
import { expect, it } from 'vitest'
import { Claim, type Claimant, type Message, tickMs } from '../../../src/adapters/mdns/claim.ts'

class Lan {
  readonly nodes = new Map<string, { own: Claimant; readonly claim: Claim }>()
  isSplit = false
  sent = 0
  isAlive = (node: string): boolean => this.nodes.has(node)
  #now = 0

  /** The first letter of a node is its site. */
  set(node: string, priority = 100): this {
    const own = { node, site: node[0]!, address: node, priority }
    this.nodes.set(node, { own, claim: this.nodes.get(node)?.claim ?? new Claim(own) })
    this.nodes.get(node)!.claim.update(own)
    return this
  }

  /** Returns the holders. All nodes tick before any of them hears the others. */
  after(seconds: number): readonly string[] {
    for (const end = this.#now + 1_000 * seconds; this.#now < end; this.#now += tickMs) {
      const due = [...this.nodes.values()].map(
        ({ own, claim }) => [own, claim.tick(this.#now, this.isAlive)] as const,
      )
      for (const [from, message] of due) this.#send(from, message)
    }
    return [...this.nodes].flatMap(([node, { claim }]) => (claim.isHeld ? node : []))
  }

  #send(from: Claimant, message: Message | undefined): void {
    if (message === undefined || this.isSplit) return
    this.sent += 1
    for (const { own, claim } of this.nodes.values())
      if (message === 'announcement') claim.heard(this.#now, from)
      else this.#send(own, claim.asked(this.#now, message === 'probe' ? from : undefined))
  }
}

function threeNodes(): Lan {
  const lan = new Lan().set('a1').set('a2').set('a3')
  expect(lan.after(5)).toEqual(['a3'])
  return lan
}

it('another node takes over within seconds, and keeps the name when the first returns', () => {
  const lan = threeNodes()
  lan.nodes.delete('a3')
  expect(lan.after(2)).toEqual(['a2'])
  expect(lan.set('a3').after(120)).toEqual(['a2'])
})

it('a holder that is wrongly suspected keeps the name', () => {
  const lan = threeNodes()
  lan.isAlive = () => false
  for (let second = 0; second < 30; second++) expect(lan.after(1)).toEqual(['a3'])
})

it('a better node takes over, unless its priority soon falls too', () => {
  const lan = threeNodes()
  expect(lan.set('a3', 50).after(10)).toEqual(['a3'])
  expect(lan.set('a1', 50).set('a2', 50).after(60)).toEqual(['a3'])
  expect(lan.set('a1', 51).after(20)).toEqual(['a1'])
})

it('another site waits through a failover, and gets the name once the first site is gone', () => {
  const lan = threeNodes().set('b1', 200)
  expect(lan.after(300)).toEqual(['a3'])
  lan.nodes.delete('a3')
  lan.isAlive = () => true
  expect(lan.after(60)).toEqual(['a2'])
  for (const node of ['a1', 'a2']) lan.nodes.delete(node)
  expect(lan.after(60)).toEqual([])
  expect(lan.after(60)).toEqual(['b1'])
})

it.each(['a2', 'b1'])('after a partition, a1 and %s notice each other without a client', (other) => {
  const lan = new Lan().set('a1').set(other)
  lan.isSplit = true
  expect(lan.after(10)).toHaveLength(2)
  lan.isSplit = false
  expect(lan.after(90)).toHaveLength(1)
})

it('an idle site sends a few packets a minute', () => {
  const lan = threeNodes()
  lan.after(600)
  expect(lan.sent).toBeLessThan(100)
})

it('a stray answer that is not defended costs neither the name nor a failover', () => {
  const lan = threeNodes()
  const stray = { address: 'phone', site: '', node: '', priority: 0 }
  for (const { claim } of [...lan.nodes.values(), ...lan.nodes.values()]) claim.heard(5_000, stray)
  expect(lan.after(2)).toEqual(['a3'])
  lan.nodes.delete('a3')
  for (const { claim } of lan.nodes.values()) claim.heard(7_000, stray)
  expect(lan.after(5)).toEqual(['a2'])
})
