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
  await work()
  await onAll(`nft list table netdev narrow | grep -q 'packets [1-9]'
    nft delete table netdev narrow
    ip link set eth0 gso_max_segs 65535`)
}
