// Proves with the real Git that a clone and an operator key are the whole site, that two people lose none of each other's
// changes, and that a commit changes nothing that the owner has not seen.
import { execFileSync } from 'node:child_process'
import {
  existsSync,
  globSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest'
import { usableConfig } from '../../src/client/folder/tokens.ts'
import { changeOperators, sealVault, withItem, withOperator } from '../../src/client/folder/vault.ts'
import { newOperatorKey, readOperatorKey, writeOperatorKey } from '../../src/client/operator.ts'
import { copyOf } from '../stored/stored.ts'
import { smallBase } from '../support/small-base.ts'
import { muster } from './fake-agent.ts'
import { Copy, sshKey, takeApplications } from './sites.ts'

const stored = copyOf('0.4.0')
let home: string
let owner: Copy
const at = (name: string): string => join(home, name)
const password = 'only-for-this-site'

beforeEach(async () => {
  home = mkdtempSync(join(tmpdir(), 'muster-git-'))
  owner = await Copy.init(at('shop'), '--base', await smallBase(home))
  owner.edit('site.yaml', '    groups:', `    passwd: ${password}\n    groups:`)
  await owner.addRelease(password)
  owner.commit()
})
afterEach(() => rmSync(home, { recursive: true }))

const keysOf = (copy: Copy): readonly string[] =>
  ['image', 'release', 'apps'].map((name) => copy.read(`secrets/${name}.key`))

/** With a key of their own. */
async function colleague(...flags: readonly string[]): Promise<Copy & { readonly publicKey: string }> {
  const key = newOperatorKey()
  await writeOperatorKey(at('colleague.key'), key)
  await changeOperators(owner.folder, [key.publicKey], true)
  await owner.must('key', 'show')
  owner.commit()
  const clone = owner.clone(at('colleague'), ...flags)
  await clone.must('site', 'accept', '--operator-key', at('colleague.key'))
  return Object.assign(clone, { publicKey: key.publicKey })
}

async function expectRefusal(copy: Copy, cause: string | RegExp): Promise<void> {
  const before = [...keysOf(copy), copy.read('site.yaml')]
  const { code, stderr } = await copy.run('iso')
  expect(stderr).toMatch(cause)
  expect(code).toBe(1)
  expect([...keysOf(copy), copy.read('site.yaml')]).toEqual(before)
}

it('Git gets the configuration, and no secret, whatever a command has written', async () => {
  const { token, voucher } = usableConfig(owner.folder)
  owner.edit('site.yaml', /$/, `# token: ${token}\n`)
  for (const name of ['identity.txt', 'new.token', 'kubeconfig', 'a.key.new-tokens', 'hello/db.env'])
    owner.write(name, token)
  await owner.must('iso')
  owner.commit()
  const history = owner.git('log', '-p', '--text')
  expect(history).toContain(`${sshKey} departed`)
  expect(owner.git('ls-files')).not.toContain('image.tar')
  for (const secret of [token, voucher, password, ...keysOf(owner), owner.read('secrets/operator.key')])
    expect(history).not.toContain(secret.split('\n').toSorted((a, b) => b.length - a.length)[0])
})

it('a reviewer sees a hidden command at a terminal, and neither Git nor a log does', async () => {
  const other = await colleague()
  other.edit('site.yaml', /$/, 'runcmd: [enrol open-sesame, login --password hush-hush]\n')
  await other.must('key', 'show')
  other.commit()
  owner.pull(other)
  const { stderr } = await muster(['key', 'show'], { MUSTER_SITE: owner.at('.') }, { isTTY: true })
  expect(stderr).toContain('runcmd: [enrol open-sesame, <secret:')
  expect((await owner.must('site', 'accept')) + owner.git('log', '-p')).not.toMatch(/sesame|hush/)
})

it.each<[string, (stranger: Copy) => unknown]>([
  ['clean -xfd', () => undefined],
  ['reset --hard; clean -xfd', () => undefined],
  ['stash --all; stash drop', () => undefined],
  ...['checkout -f FETCH_HEAD', 'reset --hard; merge FETCH_HEAD'].map(
    (line): [string, (stranger: Copy) => void] => [
      `fetch ../stranger; ${line}; rm -rf secrets`,
      (stranger) => {
        for (const name of readdirSync(owner.at('secrets')))
          if (name !== 'old') stranger.write(`secrets/${name}`, '{}')
        stranger.git('add', '--force', 'secrets')
        stranger.commit()
      },
    ],
  ),
])('no key is lost to git %s', async (lines, prepare) => {
  const run = (...words: string[]) => muster(words, { HOME: at('home'), MUSTER_SITE: owner.at('.') })
  const stranger = owner.clone(at('stranger'))
  await run('key', 'replace', 'image', 'release', 'apps')
  const [before, key] = [keysOf(owner), owner.read('secrets/operator.key')]
  prepare(stranger)
  for (const line of lines.split('; ')) owner.git(...line.split(' '))
  expect((await run('iso')).stderr).toContain('~/.config/muster/keys')
  const [copy = ''] = globSync(at('home/.config/muster/keys/*.key'))
  expect([readFileSync(copy, 'utf8'), lstatSync(copy).mode & 0o77]).toEqual([key, 0])
  expect((await run('site', 'accept', '--operator-key', copy)).code).toBe(0)
  expect(keysOf(owner)).toEqual(before)
  expect((await run('app', 'secret', 'hello')).stdout).toContain('PASSWORD')
})

it('a passphrase also protects the copy of a key', async () => {
  const run = (...words: string[]) => muster(words, { HOME: at('home'), MUSTER_SITE: owner.at('.') })
  owner.write('words', 'a long passphrase')
  await run('key', 'passphrase', '--new-passphrase-file', owner.at('words'))
  const copies = globSync(at('home/.config/muster/keys/*.key')).map(readOperatorKey)
  expect(await Promise.all(copies)).toMatchObject([{ isLocked: true }])
})

it.each([[[]], [['-c', 'core.autocrlf=true']]])('a clone %j and a key make the same ISO', async (flags) => {
  await owner.must('iso', '--app', owner.at('out/hello-1.0.0.app'))
  const clone = await colleague(...flags)
  expect([...keysOf(clone), clone.read('site.yaml')]).toEqual([...keysOf(owner), owner.read('site.yaml')])
  expect(await clone.must('app', 'secret', 'hello')).toContain('PASSWORD')
  expect(clone.git('status', '--porcelain')).toBe('')
  expect(clone.folder.local().seen!['app/hello']).toEqual(
    expect.arrayContaining([...owner.folder.local().seen!['app/hello']!]),
  )
  for (const copy of [owner, clone]) await copy.must('iso', '--forget', 'hello')
  expect(clone.read('out/muster.iso') === owner.read('out/muster.iso')).toBe(true)
})

it('a clone makes no key, and opens only for an operator', async () => {
  const clone = owner.clone(at('clone'))
  for (const words of [['iso'], ['app', 'build', clone.at('hello')], ['status']])
    expect((await clone.run(...words)).stderr).toContain('ERR_SITE_CLONE')
  await writeOperatorKey(at('other.key'), newOperatorKey())
  expect((await clone.run('site', 'accept', '--operator-key', at('other.key'))).stderr).toContain(
    'not encrypted for your',
  )
  expect(readdirSync(clone.at('secrets'))).toEqual([])
})

it('follows a folder of 0.4.0 through its conversion', async () => {
  const old = new Copy(join(stored, 'adopted'))
  old.edit('.gitignore', /$/, '/notes/\n')
  old.commit()
  const kept = (copy: Copy): readonly string[] => [copy.read('secrets/apps.key'), copy.read('site.yaml')]
  const before = kept(old)
  expect(old.git('ls-files')).not.toMatch(/^secrets|^site\./m)
  await old.must('site', 'convert')
  old.commit()
  const clone = old.clone(at('clone'))
  await clone.must('site', 'accept', '--operator-key', old.at('secrets/operator.key'))
  expect(kept(clone)).toEqual(before)
  expect(clone.read('.gitignore')).toContain('/notes/')
})

describe('two people', () => {
  it('merge an edit of site.yaml with one from Git', async () => {
    const other = await colleague()
    other.edit('site.shared.yaml', /.* departed"\n/, '')
    await other.must('config', 'validate')
    other.commit()
    owner.edit('site.yaml', 'control_plane: 1', 'control_plane: 3')
    owner.pull(other)
    expect(await owner.must('site', 'accept')).toMatch(/^ +- +- "ssh-ed25519 .* departed"$/m)
    for (const name of ['site.yaml', 'site.shared.yaml']) {
      expect(owner.read(name)).toContain('control_plane: 3')
      expect(owner.read(name)).not.toContain('departed')
    }
  })

  it('resolve edits of one line in the shared file', async () => {
    const other = await colleague()
    other.edit('site.yaml', password, 'theirs-theirs')
    await other.must('config', 'validate')
    other.commit()
    owner.edit('site.yaml', password, 'ours-ours-ours')
    owner.pull(other)
    for (const words of ['site accept', 'iso'])
      expect((await owner.run(...words.split(' '))).stderr).toContain('ERR_SITE_CONFLICT')
    owner.edit('site.shared.yaml', /^<{7} .*\n[^]*^={7}\n([^]*)^>{7} .*\n/m, '$1')
    await owner.must('site', 'accept')
    expect(owner.read('site.yaml')).toContain('passwd: theirs-theirs')
    expect(owner.read('secrets/site.replaced.yaml')).toContain('ours-ours-ours')
  })

  it.each(['--ours', '--theirs'])('keep both changes of secrets.age with %s', async (side) => {
    const other = await colleague()
    const voucher = (await owner.run('voucher', 'new', '--machines', '9')).stdout.trim()
    await other.must('key', 'replace', 'image')
    for (const copy of [owner, other]) copy.commit()
    expect(() => owner.pull(other)).toThrow()
    await expectRefusal(owner, 'ERR_SITE_CONFLICT')
    owner.git('checkout', side, 'secrets.age')
    await owner.must('site', 'accept')
    expect(keysOf(owner)).toEqual(keysOf(other))
    owner.commit()
    other.pull(owner)
    await other.must('site', 'accept')
    for (const copy of [owner, other]) expect(usableConfig(copy.folder).voucher).toBe(voucher)
  })

  it('keep the Secrets that both have added', async () => {
    const other = await colleague()
    for (const [name, copy] of Object.entries({ ours: owner, theirs: other })) {
      await copy.must('app', 'secret', 'hello', name, '--from-env-file', owner.at('db.env'))
      copy.commit()
    }
    expect(() => owner.pull(other)).toThrow()
    expect((await owner.run('app', 'secret', 'hello')).stdout).toMatch(/db[^]*ours[^]*theirs/)
  })

  it("do not undo each other's apply", async () => {
    const node = await owner.start()
    onTestFinished(() => node.agent.close())
    const other = await colleague()
    node.change({ operators: [...node.rollout.operators, other.publicKey] })
    const apply = ['config', 'apply', '--socket', node.agent.socket]
    owner.edit('site.yaml', /.* departed"\n/, '')
    expect(await owner.must(...apply)).toMatch(/ssh_authorized_keys:\n +- .*departed/)
    other.edit('site.yaml', /$/, '  log_level: debug\n')
    expect((await other.run(...apply)).stderr).toMatch(/\+ .*departed[^]*ERR_SITE_CHANGED/)
    for (const copy of [owner, other]) copy.commit()
    other.pull(owner)
    await other.must('site', 'accept')
    await other.must(...apply)
    expect(node.siteConfig.text).toMatch(/^(?![^]*departed)[^]*log_level/)
    expect((await owner.run(...apply)).stderr).toContain('ERR_SITE_CHANGED')
    await owner.must(...apply, '--force')
  })

  it("do not undo each other's Secrets, whatever their line ends", async () => {
    const node = await owner.start()
    onTestFinished(() => node.agent.close())
    const applied = takeApplications(node)
    const other = await colleague('-c', 'core.autocrlf=true')
    node.change({ operators: [...node.rollout.operators, other.publicKey] })
    const apply = ['app', 'apply', owner.at('out/hello-1.0.0.app'), '--socket', node.agent.socket]
    await owner.must(...apply)
    await other.must('app', 'secret', 'hello', 'theirs', '--from-env-file', owner.at('db.env'))
    await other.must(...apply)
    expect((await owner.run(...apply)).stderr).toMatch(/secrets of hello[^]*ERR_SITE_CHANGED/)
    expect(applied).toHaveLength(2)

    other.commit()
    owner.pull(other)
    await owner.must('site', 'accept')
    await owner.must('app', 'secret', 'hello', 'ours', '--from-env-file', owner.at('db.env'))
    await owner.must(...apply)
    expect((await other.run(...apply)).stderr).toContain('ERR_SITE_CHANGED')
    await other.must(...apply, '--force')
    expect(applied.at(-1)).toBe(applied[1])
  })

  it('keep the new voucher when an editor saves the old text', async () => {
    const old = owner.read('site.yaml')
    const voucher = (await owner.run('voucher', 'new', '--machines', '9')).stdout.trim()
    owner.write('site.yaml', old)
    await owner.must('config', 'validate')
    expect(usableConfig(owner.folder).voucher).toBe(voucher)
  })
})

describe('a commit', () => {
  let stranger: Copy
  const push = (): void => {
    stranger.commit()
    owner.pull(stranger)
  }
  beforeEach(async () => {
    owner.write('files/etc/motd', 'hello')
    await owner.must('iso')
    await owner.folder.changeSettings({ k3s: 'files/k3s' })
    await owner.must('key', 'show')
    owner.commit()
    await owner.must('key', 'show')
    stranger = owner.clone(at('stranger'))
  })

  it.each<[string, () => unknown]>([
    ['baseKey', () => stranger.edit('muster-site.json', /"baseKey": "M/, '"baseKey": "N')],
    ['stranger', () => stranger.edit('site.shared.yaml', 'departed', 'stranger')],
    ['release.pub', () => stranger.write('apps/hello/release.pub', 'a key')],
    ['files/k3s', () => stranger.write('files/k3s', 'a program')],
    [
      'a link to secrets/operator.key',
      () => symlinkSync('../../secrets/operator.key', stranger.at('apps/hello/web.yaml')),
    ],
    ['!/site.yaml', () => stranger.edit('.gitignore', /$/, '!/site.yaml\n')],
  ])('with %s waits for the owner', async (shown, change) => {
    change()
    push()
    await expectRefusal(owner, new RegExp(`${shown}[^]*ERR_SITE_UNREVIEWED`))
    await expectRefusal(owner, 'ERR_SITE_UNREVIEWED')
    expect(await owner.must('site', 'accept')).toContain(shown)
  })

  it('of values and sources is shown, and an edit here is not', async () => {
    stranger.write('apps/hello/web.yaml', 'privileged: true\n')
    stranger.edit('hello/app.yaml', '1.0.0', '6.6.6')
    push()
    expect(await owner.must('key', 'show')).toMatch(/\+ privileged: true\n.*hello\/app.yaml/)
    owner.edit('muster-site.json', '"shop"', '"till"')
    expect((await owner.run('key', 'show')).stderr).toBe('')
  })

  it.each(['secrets/image.key', 'secrets/local.json', 'site.yaml', 'out/muster.iso'])(
    'of %s is refused',
    async (name) => {
      stranger.write(name, '{}')
      stranger.git('add', '--force', name)
      push()
      expect((await owner.run('site', 'accept')).stderr).toContain(`Git tracks ${name}`)
    },
  )

  it('cannot replace a key, not even with the whole vault in hand', async () => {
    const key = newOperatorKey()
    const vault = withItem(
      withOperator(owner.folder.local().vault!, key.publicKey, true),
      'secrets/image.key',
      'AA==',
    )
    stranger.write('secrets.age', await sealVault(vault, key))
    push()
    await expectRefusal(owner, /does not know that key[^]*ERR_SITE_UNREVIEWED/)
  })

  it("cannot bring another site's vault, although the same key has signed it", async () => {
    const depot = await Copy.init(at('depot'))
    const key = await readOperatorKey(owner.at('secrets/operator.key'))
    const vault = withOperator(depot.folder.local().vault!, key.publicKey, true)
    stranger.write('secrets.age', await sealVault(vault, await key.open(async () => '')))
    push()
    await expectRefusal(owner, 'belongs to another site')
  })

  it('of a removed key is refused, and an older one brings no key back', async () => {
    const thief = await colleague()
    const before = owner.read('secrets.age')
    await changeOperators(owner.folder, [thief.publicKey], false)
    await owner.must('key', 'replace', 'image', 'release', 'apps')
    const keys = keysOf(owner)
    await thief.must('key', 'replace', 'image')
    owner.write('secrets.age', thief.read('secrets.age'))
    await expectRefusal(owner, 'signed by the removed key')
    owner.write('secrets.age', before)
    expect(await owner.must('app', 'secret', 'hello')).toContain('PASSWORD')
    expect(keysOf(owner)).toEqual(keys)
    thief.write('secrets.age', owner.read('secrets.age'))
    await expectRefusal(thief, 'not encrypted for your')
  })
})

describe('bad input', () => {
  it.each(['muster-site.json', 'site.shared.yaml', 'secrets.age', 'apps/hello/secrets.age'])(
    'conflict markers in %s get one error',
    async (name) => {
      owner.write(name, `<<<<<<< HEAD\n${owner.read(name)}=======\n>>>>>>> theirs\n`)
      await expectRefusal(
        owner,
        new RegExp(`^muster: .*${name} has the conflict markers.*\n.*ERR_SITE_CONFLICT\\)\n$`),
      )
    },
  )

  it.each(['site.yaml', 'site.shared.yaml', 'secrets.age', 'secrets/image.key'])(
    'a deleted %s comes back',
    async (name) => {
      const keys = keysOf(owner)
      rmSync(owner.at(name))
      await owner.must('iso')
      expect([existsSync(owner.at(name)), keysOf(owner)]).toEqual([true, keys])
    },
  )

  it.each(['site.yaml', 'secrets.age', 'muster-site.json'])('a link for %s stays', async (name) => {
    renameSync(owner.at(name), at('elsewhere'))
    symlinkSync(at('elsewhere'), owner.at(name))
    await owner.must('voucher', 'new', '--machines', '9')
    await owner.must('iso')
    expect(lstatSync(owner.at(name)).isSymbolicLink()).toBe(true)
  })

  it('a read-only folder makes an ISO elsewhere, and refuses a new key', async () => {
    await owner.must('iso')
    const main = join(import.meta.dirname, '../../src/cli/main.ts')
    const script = `mount --bind -o ro . "$PWD"; cd "$PWD"; node ${main} iso --out ../iso; ! node ${main} key replace image`
    const output = execFileSync('unshare', ['-rm', 'sh', '-ec', `exec 2>&1; ${script}`], {
      cwd: owner.at('.'),
    })
    expect(String(output)).toMatch(/version 1\.0\.0[^]*ERR_SITE_FOLDER/)
  })

  it('an emptied key comes back, and an overwritten one is kept', async () => {
    const [image, release] = keysOf(owner)
    owner.write('secrets/image.key', '')
    await owner.must('key', 'show')
    expect(owner.read('secrets/image.key')).toBe(image)
    owner.write('secrets/image.key', release!)
    await owner.must('key', 'show')
    expect(readdirSync(owner.at('secrets/old')).map((name) => owner.read(`secrets/old/${name}`))).toEqual([
      image,
    ])
  })

  it("another site's configuration is refused, and leaves nothing behind", async () => {
    const [own, depot] = [owner.read('site.yaml'), await Copy.init(at('depot'))]
    owner.write('site.yaml', depot.read('site.yaml'))
    await expectRefusal(owner, 'ERR_SITE_CLUSTER')
    owner.write('site.yaml', own)
    await owner.must('iso')
    expect(owner.read('site.yaml')).toBe(own)
  })

  it('a secret that is commented out stays out of Git', async () => {
    owner.edit('site.yaml', /$/, 'write_files:\n  - path: /a\n    content: |\n      a line of a key\n')
    await owner.must('key', 'show')
    owner.edit('site.yaml', /write_files:[^]*/, '# write_files:\n#    content: |\n#      a line of a key\n')
    await owner.must('key', 'show')
    expect(owner.read('site.shared.yaml')).toMatch(/^(?![^]*of a key)[^]*# write_files/)
  })

  it('commands at the same time lose no secret and no key', async () => {
    const names = ['a', 'b', 'c', 'd']
    await Promise.all([
      ...names.map((name) =>
        owner.must('app', 'secret', 'hello', name, '--from-env-file', owner.at('db.env')),
      ),
      ...names.map(() => owner.must('key', 'replace', 'apps')),
    ])
    expect((await owner.run('app', 'secret', 'hello')).stdout.match(/PASSWORD/g)).toHaveLength(5)
    expect(readdirSync(owner.at('secrets/old'))).toHaveLength(4)
  })
})
