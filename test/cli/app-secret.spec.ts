import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { armor, Decrypter } from 'age-encryption'
import { afterEach, beforeEach, expect, it } from 'vitest'
import { startSharing } from '../../src/client/folder/share.ts'
import { SiteFolder } from '../../src/client/folder/site-folder.ts'
import { muster } from './fake-agent.ts'

let site = ''
const secret = (words: string): ReturnType<typeof muster> =>
  muster(['app', 'secret', 'shop', ...words.split(' ').filter(Boolean)], { MUSTER_SITE: site })

/** What 0.4.0 reads too. */
async function stored(): Promise<unknown> {
  const decrypter = new Decrypter()
  decrypter.addIdentity(readFileSync(join(site, 'secrets/apps.key'), 'utf8').trim())
  const sealed = armor.decode(readFileSync(join(site, 'apps/shop/secrets.age'), 'utf8'))
  return JSON.parse(await decrypter.decrypt(sealed, 'text'))
}

beforeEach(async () => {
  site = mkdtempSync(join(tmpdir(), 'muster-secret-'))
  writeFileSync(join(site, 'muster-site.json'), '{"name":"shop"}')
  await startSharing(new SiteFolder(site), undefined, () => undefined)
  writeFileSync(join(site, 'db.env'), 'A=pass#1\r\nB="quoted"\nC=x # old\nD=x \n')
})
afterEach(() => rmSync(site, { recursive: true }))

it('keeps in a value what kubectl keeps, and warns without showing it', async () => {
  const { stderr } = await secret(`db --from-env-file ${site}/db.env`)
  expect(stderr.match(/:\d: .*/g)).toEqual([
    ':2: as with kubectl, the value of B includes its quotes',
    ':3: as with kubectl, the value of C includes what looks like a comment',
    ':4: as with kubectl, the value of D includes the spaces around it',
  ])
  expect(await stored()).toEqual({
    db: { A: btoa('pass#1'), B: btoa('"quoted"'), C: btoa('x # old'), D: btoa('x ') },
  })
})

it('keeps the type and the labels through later edits', async () => {
  await secret(`db --from-file A=${site}/db.env --type example.com/own --label a.io/b=c --label gone=`)
  await secret(`db --from-file B=${site}/db.env --label gone- --label empty=`)
  for (const bad of ['db --label a', 'db --label a=b!', 'db --label a=b --delete', 'none --type Opaque'])
    expect((await secret(bad)).code, bad).toBe(2)
  expect((await secret('')).stdout).toBe('db: A, B (example.com/own, a.io/b=c, empty=)\n')
})
