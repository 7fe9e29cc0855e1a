// Compares what muster lists about k3s with a k3s: `node scripts/check-k3s.ts PATH...`, where each is a program or a checkout.
import { execFileSync } from 'node:child_process'
import { statSync } from 'node:fs'
import { factsOfHelp, factsOfSource, flawsOf } from './k3s/facts.ts'

const given = process.argv.slice(2)
for (const path of given.length > 0 ? given : ['/usr/local/bin/k3s']) {
  const helpOf = (command: string): string =>
    execFileSync(path, [command, '--help'], { encoding: 'utf8', timeout: 120_000 })
  const facts = statSync(path).isDirectory()
    ? factsOfSource(path)
    : factsOfHelp(helpOf('server'), helpOf('agent'))
  const flaws = flawsOf(facts)
  const checked = `${facts.server.length} flags of servers, ${facts.agent.length} of workers, ${facts.manifests.length} manifests`
  process.stdout.write(
    `${path}: ${checked}. ${flaws.length === 0 ? 'muster knows all.' : `\n${flaws.join('\n')}`}\n`,
  )
  if (flaws.length > 0) process.exitCode = 1
}
