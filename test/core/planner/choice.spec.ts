// Proves which machine is chosen: if the spec asks for fewer servers, one that no longer serves etcd goes; as a new
// server, one whose k3s is ready comes.
import { expect, it } from 'vitest'
import { nodes, Site } from './site.ts'

function fiveServers(): Site {
  const site = new Site(5, { controlPlane: 5 }).born()
  site.settle()
  expect(site.servers()).toHaveLength(5)
  return site
}

it.each([
  ['is silent', { liveness: 'suspect' }],
  ['has halted', { phase: 'stopped' }],
  ['said goodbye', { liveness: 'left', left: true }],
] as const)('takes the role from each server in turn that %s', (_what, state) => {
  for (const chosen of fiveServers().servers()) {
    const site = fiveServers()
    site.set(chosen, state)
    site.order({ ...site.spec, controlPlane: 3 })
    site.report()
    const planned = site.next()
    expect(planned).toMatchObject({ plan: { header: { openChange: { kind: 'remove', node: chosen } } } })
  }
})

it('gives the place of a dead server to each spare in turn whose k3s is ready, and to another one if none is', () => {
  const settled = (): Site => {
    const site = new Site(5).born()
    site.settle()
    return site
  }
  const workers = nodes(5).filter((id) => !settled().servers().includes(id))
  expect(workers).toHaveLength(2)
  const successors = [...workers, undefined].map((ready) => {
    const site = settled()
    if (ready !== undefined) site.set(ready, { phase: 'k3s-ready' })
    const before = site.servers()
    site.kill(before[0] as string)
    site.settle()
    return site.servers().find((id) => !before.includes(id))
  })
  expect(successors).toEqual([...workers, expect.any(String)])
})
