//! Firewall rules of a host. They work on the host itself, and each of them in one direction only.

use anyhow::Result;

use super::Host;
use crate::tools;

/// The packets that a rule is for.
#[derive(Clone, Debug)]
pub enum PacketPeer {
    /// Packets from or to this host.
    Host(Host),
    /// All packets, except those within the host.
    Everybody,
}

/// The direction of packets, seen from the host that has the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketDirection {
    /// To it.
    In,
    /// From it.
    Out,
}

/// What happens to packets that match a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockAction {
    /// They are dropped, without an error.
    Drop,
    /// The sender gets a TCP reset (RST). Other protocols pass.
    Reset,
}

/// The table with its chains. Adding them again changes nothing.
const CHAINS: &str = "\
add table inet lab
add chain inet lab in { type filter hook input priority 0; policy accept; }
add chain inet lab out { type filter hook output priority 0; policy accept; }
";

impl Host {
    /// Blocks packets between this host and another, one way, for open connections and for later ones.
    pub fn block(&self, peer: &PacketPeer, way: PacketDirection, verdict: BlockAction) -> Result<()> {
        let whose = match (peer, way) {
            (PacketPeer::Host(host), PacketDirection::In) => format!("ip saddr {}", host.address()),
            (PacketPeer::Host(host), PacketDirection::Out) => format!("ip daddr {}", host.address()),
            (PacketPeer::Everybody, PacketDirection::In) => "iifname != \"lo\"".to_owned(),
            (PacketPeer::Everybody, PacketDirection::Out) => "oifname != \"lo\"".to_owned(),
        };
        let chain = match way {
            PacketDirection::In => "in",
            PacketDirection::Out => "out",
        };
        let then = match verdict {
            BlockAction::Drop => "drop",
            // Resets themselves pass. Otherwise the rule for one direction would stop the resets of the other.
            BlockAction::Reset => "tcp flags & rst != rst reject with tcp reset",
        };
        self.nft(&format!("{CHAINS}add rule inet lab {chain} {whose} {then}\n"))
    }

    /// Blocks packets between this host and another, both ways.
    pub fn cut_off_from(&self, other: &Self, verdict: BlockAction) -> Result<()> {
        let other = PacketPeer::Host(other.clone());
        self.block(&other, PacketDirection::In, verdict)?;
        self.block(&other, PacketDirection::Out, verdict)
    }

    /// Blocks everything that comes to this host or goes out of it.
    pub fn isolate(&self, verdict: BlockAction) -> Result<()> {
        self.block(&PacketPeer::Everybody, PacketDirection::In, verdict)?;
        self.block(&PacketPeer::Everybody, PacketDirection::Out, verdict)
    }

    /// Removes all rules of this host.
    pub fn open(&self) -> Result<()> {
        self.nft("add table inet lab\ndelete table inet lab\n")
    }

    fn nft(&self, orders: &str) -> Result<()> {
        let mut command = self.command(tools::program("nft")?)?;
        command.args(["-f", "-"]);
        tools::run_command(command, orders)?;
        Ok(())
    }
}
