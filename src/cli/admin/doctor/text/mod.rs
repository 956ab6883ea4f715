//! The texts of findings, by message id. A text that lacks a language or a value does not compile.

use std::fmt::{self, Display};

macro_rules! texts {
    ($($id:ident($($value:ident),*): $english:literal, $chinese:literal;)*) => {$(
        pub fn $id($($value: impl std::fmt::Display),*) -> super::Text {
            super::Text {
                english: format!($english $(, $value = $value)*),
                chinese: format!($chinese $(, $value = format_args!("{:#}", $value))*),
            }
        }
    )*};
}

pub mod advice;
pub mod what;

#[derive(Debug, Clone)]
pub struct Text {
    pub english: String,
    pub chinese: String,
}

impl Text {
    pub fn untranslated(text: impl Display) -> Text {
        Text { english: text.to_string(), chinese: text.to_string() }
    }
}

/// The alternate form is the Chinese, so that a text can be a value in another.
impl Display for Text {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if f.alternate() { &self.chinese } else { &self.english })
    }
}

/// Why a broker has ended. Its `reason` is English advice, for which the exit code is the message id.
pub fn exit_cause(exit_code: i32, reason: &str) -> Text {
    let (english, chinese, advice) = match exit_code {
        2 => (
            "a sync of its disk failed",
            "磁盘同步失败",
            "请检查设备和内核日志；确认磁盘正常后再启动，日志会自行恢复",
        ),
        3 => (
            "its log is damaged",
            "日志已损坏",
            "请保留该目录以便检查，用空目录启动此成员，让它从其他成员获取日志",
        ),
        4 => ("its disk is full", "磁盘已满", "请释放存储目录所在文件系统的空间，然后重新启动"),
        5 => (
            "its disk refused a read or a write",
            "磁盘拒绝读写",
            "请检查设备和内核日志；若再次出错，请更换磁盘",
        ),
        6 => (
            "its directory is another member's",
            "目录属于其他成员",
            "请让配置指向此成员自己的目录，或更正成员、组和集群的名称，或提供原因中指出的密钥",
        ),
        7 => (
            "another process uses its directory",
            "目录正被其他进程使用",
            "请停止使用该目录的另一个进程",
        ),
        8 => (
            "a newer version has written its directory",
            "目录已被更新的版本写入",
            "请启动上次在此运行的版本或更新的版本；目录内容未被改动",
        ),
        9 => (
            "a page of its disk cannot be read",
            "磁盘上有一页无法读取",
            "请重新启动：丢失的页会从其他成员获取或重建；若经常发生，请更换磁盘",
        ),
        _ => ("it cannot start", "无法启动", reason),
    };
    Text { english: format!("{english}: {reason}"), chinese: format!("{chinese}：{advice}") }
}
