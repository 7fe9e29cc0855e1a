import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { readPending, tokensOf, usableConfig } from '../../src/client/folder/tokens.ts'
import { specInFile } from '../../src/client/rollout/config-settings.ts'
import { readOperatorKey, tokenOf } from '../../src/components/keys.ts'
import { renewedTerms } from '../../src/components/vouchers.ts'
import { sameData } from '../../src/core/model/same-data.ts'
import { networkOf } from '../../src/os/site-config/later-token.ts'
import { demand } from './beliefs.ts'
import { secretsIn } from './observe.ts'
import type { Owner } from './owner.ts'
import type { Machine } from './site/machine.ts'

/** The site folder never locks its owner out, and either makes a valid ISO or knows that it must ask first. */
export async function checkFolder(owner: Owner, contact: Machine, run?: string): Promise<void> {
  const { beliefs, keyFiles } = owner
  const folder = new SiteFolder(owner.site.folder)
  const known = (await tokensOf(folder)).flatMap((each) => secretsIn(each))
  demand(known.includes(beliefs.token), 'folder', 'the folder lacks the valid token')
  if ((await readPending(folder)).isOpen) await owner.must('access', contact)
  demand(!(await readPending(folder)).isOpen, 'folder', 'the folder refuses to make an ISO')
  const { token, voucher } = usableConfig(folder)
  demand(secretsIn(token)[0] === beliefs.token, 'folder', 'the next ISO has an old token')
  // An interrupted `spec set` cannot have written it.
  if (run === 'spec set' && owner.step.cut === undefined && owner.step.full === undefined) {
    const written = specInFile(usableConfig(folder).text)?.k3s.tlsSan
    demand(sameData(written, beliefs.tlsSan), 'folder', 'site.yaml lacks what `spec set` has changed')
  }
  const { publicKey } = await readOperatorKey(folder.path('operatorKey'))
  demand(beliefs.keys.includes(keyFiles.get(publicKey)!), 'folder', 'the folder signs with a removed key')
  const trusted = keyFiles.get(tokenOf(token).operatorKey)!
  demand(beliefs.keys.includes(trusted), 'folder', 'the next ISO trusts a removed key')
  const { privateKeyText } = await (await readOperatorKey(trusted)).open(async () => '')
  const isForeign = renewedTerms(voucher, networkOf(token)!, privateKeyText, 0) !== undefined
  demand(!isForeign, 'folder', 'the next ISO has a voucher of another key')
}
