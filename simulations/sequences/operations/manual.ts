import { commandsOfPage } from '../../../test/support/page-commands.ts'
import { type Change, demand, fresh, minus } from '../beliefs.ts'
import type { Owner } from '../owner.ts'
import { otherThan } from './arrange.ts'
import { keySections } from './names.ts'

/** Types the commands of one section of docs/guides/keys.md, and expects what its heading is about. */
export async function followKeysPage(owner: Owner): Promise<void> {
  const section = owner.choose('section', keySections)
  const stolen = owner.pick(owner.nodes)
  const on = otherThan(owner, stolen)
  const rekeyed: Change = { token: fresh, authority: fresh, history: fresh }
  const promised: Record<typeof section, Change> = {
    'Before anything happens': { keys: ['first.key', 'second.key'] },
    'An operator key is lost': { keys: ['second.key'], token: fresh },
    'An operator key is stolen': { keys: ['second.key'], ...rekeyed },
    'The token is lost': {},
    'The token or a voucher is stolen': { token: fresh },
    'A node or a kubeconfig is stolen': {
      banned: [stolen.id],
      members: minus(owner.beliefs.members, stolen.id),
      ...rekeyed,
    },
  }
  const [firstKey = ''] = owner.keyFiles.keys()
  const ours: Record<string, string> = {
    'secrets/operator.key': 'first.key',
    '3f9c0a7be512': firstKey.slice(0, 12),
    'edge-3': stolen.name,
    rekey: 'rekey --yes',
  }
  if (section === 'The token is lost') owner.secrets.clear()
  for (const words of commandsOfPage('docs/guides/keys.md', section)) {
    const line = words.map((word) => ours[word] ?? word).join(' ')
    // The page is written for a site folder, which supplies the key.
    const lacksKey = /^(operator|rekey|token rotate)/.test(line) && !words.includes('--operator-key')
    await owner.must(lacksKey ? `${line} --operator-key first.key` : line, on)
  }
  if (section === 'Before anything happens') await owner.keepKey('second.key')
  await owner.expect([promised[section]], on)
  if (section !== 'An operator key is stolen') return
  await owner.must('backup verify site.age --operator-key second.key')
  const { exit } = await owner.suffer('backup verify site.age --operator-key first.key', on, {})
  demand(exit !== 0, 'backed up', 'the stolen key opens the new backup')
}
