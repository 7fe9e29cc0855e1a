import assert from 'node:assert/strict'
import type { Lab } from '../../../src/lab/lab.ts'

/** While `work` runs, the LAN drops IP packets above `bytes`, and sends no ICMP. */
export async function withNarrowPath(
  lab: Lab,
  hosts: readonly string[],
  bytes: number,
  work: () => Promise<void>,
): Promise<void> {
  const onAll = async (script: string): Promise<void> => {
    for (const host of hosts) {
      const { code, stderr } = await lab.exec(host, ['sh', '-ec', script])
      assert.equal(code, 0, stderr)
    }
  }
  // Otherwise a virtual link passes many packets as one.
  await onAll('ip link set eth0 gso_max_segs 1')
  const chain = `type filter hook ingress device eth0 priority 0; meta length > ${bytes} counter drop;`
  await onAll(`nft 'table netdev narrow { chain arriving { ${chain} }; }'`)
  try {
    await work()
    const tables = await Promise.all(hosts.map((host) => lab.exec(host, ['nft', 'list table netdev narrow'])))
    assert.match(tables.map(({ stdout }) => stdout).join(), /packets [1-9]/, 'no packet was too large')
  } finally {
    await onAll('nft delete table netdev narrow; ip link set eth0 gso_max_segs 65535')
  }
}
