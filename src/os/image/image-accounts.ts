import type { AccountFiles } from '../boot/accounts.ts'

/** Users of every image, with their numbers. Packages that an image was built with can bring more. */
const users = `root:0 daemon:1 bin:2 sys:3 sync:4 games:5 man:6 lp:7 mail:8 news:9 uucp:10 proxy:13 www-data:33 backup:34
  list:38 irc:39 _apt:42 tss:100 sshd:989 systemd-resolve:990 messagebus:996 systemd-timesync:997 systemd-network:998 nobody:65534`

const groups = `root:0 daemon:1 bin:2 sys:3 adm:4 tty:5 disk:6 lp:7 mail:8 news:9 uucp:10 man:12 proxy:13 kmem:15 dialout:20
  fax:21 voice:22 cdrom:24 floppy:25 tape:26 sudo:27 audio:29 dip:30 www-data:33 backup:34 operator:37 list:38 irc:39 src:40
  shadow:42 utmp:43 video:44 sasl:45 plugdev:46 staff:50 games:60 users:100 _ssh:101 tss:102 systemd-resolve:990
  render:991 kvm:992 clock:993 sgx:994 input:995 messagebus:996 systemd-timesync:997 systemd-network:998 systemd-journal:999 nogroup:65534`

const lines = (list: string, rest: (id: string) => string): string =>
  list
    .split(/\s+/)
    .map((entry) => entry.split(':'))
    .map(([name = '', id = '']) => `${name}:x:${rest(id)}\n`)
    .join('')

/** The account files of an image, before its configuration is applied. */
export const imageAccounts: AccountFiles = {
  passwd: lines(users, (id) => `${id}:${id}::/:/usr/sbin/nologin`),
  group: lines(groups, (id) => `${id}:`),
  shadow: '',
  gshadow: '',
}
