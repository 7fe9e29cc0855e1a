import type { RuleViolation } from '../../../config/index.ts'
import { closest } from '../../../config/index.ts'
import { keysDirectory } from '../plan-keys.ts'
import { errorIn, linesOf, mentions, warningIn } from './site.ts'
import type { Site, SiteFile } from './site.ts'

// Files that can lock the operator out: those of sshd and sudo, and those in `~/.ssh`.

/** Keywords that Debian's OpenSSH 9.2 takes `yes` or `no` for. */
const switches: readonly string[] =
  `ChallengeResponseAuthentication DebianBanner DisableForwarding ExposeAuthInfo
  GSSAPIAuthentication GSSAPICleanupCredentials GSSAPIKeyExchange GSSAPIStoreCredentialsOnRekey GSSAPIStrictAcceptorCheck
  HostbasedAuthentication HostbasedUsesNameFromPacketOnly IgnoreUserKnownHosts KbdInteractiveAuthentication
  KerberosAuthentication KerberosOrLocalPasswd KerberosTicketCleanup PasswordAuthentication PermitEmptyPasswords PermitTTY
  PermitUserRC PrintLastLog PrintMotd PubkeyAuthentication StreamLocalBindUnlink StrictModes TCPKeepAlive UseDNS UsePAM
  AllowAgentForwarding X11Forwarding X11UseLocalhost`.split(/\s+/)

/** All of its keywords, including the deprecated ones, which it ignores. */
const keywords: readonly string[] =
  `AcceptEnv AddressFamily AFSTokenPassing AllowGroups AllowStreamLocalForwarding
  AllowTcpForwarding AllowUsers AuthenticationMethods AuthorizedKeysCommand AuthorizedKeysCommandUser AuthorizedKeysFile
  AuthorizedKeysFile2 AuthorizedPrincipalsCommand AuthorizedPrincipalsCommandUser AuthorizedPrincipalsFile Banner
  CASignatureAlgorithms ChannelTimeout CheckMail ChrootDirectory Ciphers ClientAliveCountMax ClientAliveInterval Compression
  DenyGroups DenyUsers DSAAuthentication FingerprintHash ForceCommand GatewayPorts GSSAPICleanupCreds GSSAPIKexAlgorithms
  GSSAPIUseSessionCredCache GSSUseSessionCCache HostbasedAcceptedAlgorithms HostbasedAcceptedKeyTypes HostCertificate
  HostDSAKey HostKey HostKeyAgent HostKeyAlgorithms IgnoreRhosts Include IPQoS KeepAlive KerberosGetAFSToken
  KerberosTgtPassing KexAlgorithms KeyRegenerationInterval ListenAddress LoginGraceTime LogLevel LogVerbose MACs Match
  MaxAuthTries MaxSessions MaxStartups ModuliFile PAMAuthenticationViaKBDInt PermitBlacklistedKeys PermitListen PermitOpen
  PermitRootLogin PermitTunnel PermitUserEnvironment PerSourceMaxStartups PerSourceNetBlockSize PidFile Port Protocol
  PubkeyAcceptedAlgorithms PubkeyAcceptedKeyTypes PubkeyAuthOptions RDomain RekeyLimit RequiredRSASize ReverseMappingCheck
  RevokedKeys RhostsAuthentication RhostsRSAAuthentication RSAAuthentication SecurityKeyProvider ServerKeyBits SetEnv
  SKeyAuthentication StreamLocalBindMask Subsystem SyslogFacility TrustedUserCAKeys UnusedConnectionTimeout UseLogin
  UsePrivilegeSeparation VerifyReverseMapping VersionAddendum X11DisplayOffset XAuthLocation`
    .split(/\s+/)
    .concat(switches)

/** Checks a file of sshd or sudo, or one in `~/.ssh`. */
export function checkLoginFile(file: SiteFile, site: Site): readonly RuleViolation[] {
  const { path, mode, owner } = file
  if (/^\/etc\/ssh\/sshd_config(\.d\/[^/]+\.conf)?$/.test(path)) return checkSshd(file)
  const isRoots = ['root', '0'].includes(String(owner.user ?? 0))
  if (/^\/etc\/sudoers(\.d\/|$)/.test(path) && (!isRoots || (mode & 0o002) !== 0))
    return [
      warningIn(
        file,
        undefined,
        'sudo ignores a file that root does not own, or that everyone can write',
        'Use `permissions: "0440"` and no `owner`.',
      ),
    ]
  const user = /^\/home\/([^/]+)\/\.ssh\//.exec(path)?.[1]
  if (
    user === undefined ||
    !isRoots ||
    owner.group !== undefined ||
    (mode & 0o004) !== 0 ||
    mentions(site, 'chown')
  )
    return []
  return [
    warningIn(
      file,
      undefined,
      `the file belongs to root, and ${user} cannot read it`,
      `Add \`owner: ${user}\`.`,
    ),
  ]
}

function checkSshd(file: SiteFile): readonly RuleViolation[] {
  const settings = linesOf(file).map(({ line, text }) => {
    const [, written = '', value = ''] = /^([^\s=]*)[\s=]*(.*?)(?:\s+#.*)?$/.exec(text) ?? []
    return {
      line,
      written,
      value: value.replaceAll('"', ''),
      keyword: keywords.find((each) => each.toLowerCase() === written.toLowerCase()),
    }
  })
  const lockout = 'sshd would not start, and the machine could not be reached over SSH'
  const lostKeys = `sshd would not read the keys of \`ssh_authorized_keys\`, which are in ${keysDirectory}`
  const faults = settings.flatMap(({ line, written, value, keyword }) => {
    if (keyword === undefined) {
      const meant = closest(written, keywords)
      return [
        errorIn(
          file,
          line,
          `OpenSSH 9.2 has no option \`${written}\`: ${lockout}`,
          meant === undefined ? undefined : `Did you mean \`${meant}\`?`,
        ),
      ]
    }
    const values =
      keyword === 'PermitRootLogin'
        ? ['yes', 'no', 'prohibit-password', 'without-password', 'forced-commands-only']
        : switches.includes(keyword)
          ? ['yes', 'no']
          : undefined
    if (value === '' || values?.includes(value.toLowerCase()) === false)
      return [
        errorIn(
          file,
          line,
          `\`${keyword}\` needs ${values === undefined ? 'a value' : `one of ${values.join(', ')}`}: ${lockout}`,
        ),
      ]
    // sshd uses the first value, and the image's drop-in is 90-muster.conf.
    const comesFirst =
      !file.appends &&
      file.path < '/etc/ssh/sshd_config.d/90-muster.conf' &&
      !settings.some((each) => each.line < line && ['Include', 'Match'].includes(each.keyword ?? ''))
    return keyword === 'AuthorizedKeysFile' && comesFirst && !value.includes(keysDirectory)
      ? [warningIn(file, line, lostKeys, `Add ${keysDirectory}/%u.`)]
      : []
  })
  const dropsKeys =
    file.path === '/etc/ssh/sshd_config' &&
    file.text !== undefined &&
    !file.appends &&
    !settings.some(({ keyword }) => keyword === 'Include' || keyword === 'AuthorizedKeysFile')
  return dropsKeys
    ? [
        ...faults,
        warningIn(file, undefined, lostKeys, 'Write your settings to /etc/ssh/sshd_config.d/60-site.conf.'),
      ]
    : faults
}
