// A library for /etc/ld.so.preload that changes two answers of the kernel to those of Linux 4.MINOR: its release, and the
// description of a TUN. MINOR is given to the compiler.
#include <linux/rtnetlink.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/utsname.h>
#include <unistd.h>

int uname(struct utsname *system) {
  if (syscall(SYS_uname, system) != 0) return -1;
  snprintf(system->release, sizeof system->release, "4.%d.0-imitated", MINOR);
  return 0;
}

// Before Linux 4.17 a TUN reports its kind, but no IFLA_INFO_DATA with its type and its flags.
#if MINOR < 17
static struct rtattr *find_attribute(struct rtattr *attribute, int bytes, int type) {
  for (; RTA_OK(attribute, bytes); attribute = RTA_NEXT(attribute, bytes)) {
    if ((attribute->rta_type & NLA_TYPE_MASK) == type) return attribute;
  }
  return NULL;
}

static void hide_data_of_tun(struct nlmsghdr *link) {
  struct rtattr *info = find_attribute(IFLA_RTA(NLMSG_DATA(link)), IFLA_PAYLOAD(link), IFLA_LINKINFO);
  if (info == NULL) return;
  struct rtattr *kind = find_attribute(RTA_DATA(info), RTA_PAYLOAD(info), IFLA_INFO_KIND);
  struct rtattr *data = find_attribute(RTA_DATA(info), RTA_PAYLOAD(info), IFLA_INFO_DATA);
  if (kind != NULL && data != NULL && strcmp(RTA_DATA(kind), "tun") == 0) data->rta_type = IFLA_INFO_UNSPEC;
}

static int socket_option(int socket, int option) {
  int value = -1;
  socklen_t size = sizeof value;
  getsockopt(socket, SOL_SOCKET, option, &value, &size);
  return value;
}

ssize_t recvmsg(int socket, struct msghdr *header, int flags) {
  ssize_t received = syscall(SYS_recvmsg, socket, header, flags);
  // iproute2 first asks for the size of the answer, without a buffer.
  if (received <= 0 || header->msg_iovlen == 0 || (size_t)received > header->msg_iov[0].iov_len) return received;
  if (socket_option(socket, SO_DOMAIN) != AF_NETLINK || socket_option(socket, SO_PROTOCOL) != NETLINK_ROUTE) return received;
  int bytes = received;
  for (struct nlmsghdr *message = header->msg_iov[0].iov_base; NLMSG_OK(message, bytes); message = NLMSG_NEXT(message, bytes)) {
    if (message->nlmsg_type == RTM_NEWLINK) hide_data_of_tun(message);
  }
  return received;
}
#endif
