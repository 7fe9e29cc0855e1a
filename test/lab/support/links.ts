import type { Lab } from '../../../src/lab/lab.ts'

/** TCP connections of the agent's port, as each host's kernel counts them. */
export function linkCounts(lab: Lab): Promise<number[]> {
  const command = ['ss', '-Htn', 'state', 'established', '( sport = :4710 or dport = :4710 )']
  return Promise.all(
    lab.hosts.map(async ({ name }) => {
      const { code, stdout, stderr } = await lab.exec(name, command)
      if (code !== 0) throw new Error(`${name}: ss: ${stderr}`)
      return stdout.split('\n').filter(Boolean).length
    }),
  )
}
