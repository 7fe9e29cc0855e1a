// Proves that a site folder reaches its site without flags, also after the token and the key were replaced.
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect } from 'vitest'
import { bundle } from '../../support/site.ts'
import { type Laptop, letIn } from '../support/far-machine.ts'
import { configure } from '../support/gater.ts'
import { oneLab } from '../support/scenarios.ts'

export function folderKeys(): void {
  const home = mkdtempSync(join(tmpdir(), 'muster-folder-'))
  afterAll(() => rmSync(home, { recursive: true }))

  const scenario = oneLab({
    name: 'folder-keys',
    startAgents: false,
    places: [{ kind: 'nat', extras: ['laptop'] }],
  })
  let laptop: Laptop

  async function shell(script: string): Promise<string> {
    const start = `export HOME=${home} MUSTER_PASSPHRASE_FILE=${home}/words; unset KUBECONFIG MUSTER_ROOT MUSTER_SOCKET
muster() { '${process.execPath}' '${bundle}' "$@"; }
mkdir -p ~/shop; cd ~/shop`
    const { code, stdout, stderr } = await laptop.run('sh', '-ec', `${start}\n${script}`)
    expect(code, stderr).toBe(0)
    return stdout
  }

  scenario('finds the site, and logs in to a node by its name', async (lab) => {
    laptop = await letIn(lab, 'h1', 'laptop', home)
    appendFileSync(
      join(home, 'ssh_config'),
      `Host *\n  IdentityFile ${home}/login\n  UserKnownHostsFile ${home}/known_hosts\n`,
    )
    writeFileSync(join(home, 'words'), 'a long passphrase\n')
    await shell('muster init --machines 1 --ssh-key ~/login.pub; sed -i /^hostname/d site.yaml')
    // The lab's switch forwards at once.
    appendFileSync(join(home, 'shop/site.yaml'), '  bootstrap: { delay: 10s }\n')
    configure(lab, 'h1', readFileSync(join(home, 'shop/site.yaml'), 'utf8'))
    await lab.start('h1')
    expect(await shell('muster kubeconfig --wait; muster dashboard')).toContain('h1')
    expect(await shell('muster --host h1 version; cat ~/known_hosts')).toContain('.muster.internal ')
  })

  scenario('follows a new token and a new key', async () => {
    await shell(`muster token rotate
muster key new ~/second.key --passphrase-file ~/words
muster operator add ~/second.key
muster operator remove secrets/operator.key --operator-key ~/second.key
rm ~/second.key`)
    const token = await shell('muster rekey --yes')
    expect(readFileSync(join(home, 'shop/site.yaml'), 'utf8')).toContain(token)
    expect(await shell('muster config site > site.yaml; cat site.yaml')).toContain(token)
  })
}
