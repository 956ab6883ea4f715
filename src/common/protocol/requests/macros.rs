//! Expands the rows of the table into constants, enums and lookups.

macro_rules! requests {
    (
        Inline { $($(#[$i_doc:meta])* $i:ident = $i_code:literal: $i_for:ident, $i_limit:ident, $i_rights:expr;)* }
        Task {
            $($(#[$t_doc:meta])* $t:ident = $t_code:literal: $by:ident, $t_for:ident, $t_limit:ident, $t_rights:expr;)*
        }
        NameServer { $($(#[$n_doc:meta])* $n:ident = $n_code:literal: $n_for:ident, $n_limit:ident, $n_rights:expr;)* }
        Unserved { $($(#[$u_doc:meta])* $u:ident = $u_code:literal;)* }
    ) => {
        /// The code of a request.
        pub mod codes {
            crate::code::codes! {
                $($(#[$i_doc])* $i = $i_code,)*
                $($(#[$t_doc])* $t = $t_code,)*
                $($(#[$n_doc])* $n = $n_code,)*
                $($(#[$u_doc])* $u = $u_code,)*
            }
        }

        requests!(enum Inline { $($i)* });
        requests!(enum Task { $($t)* });
        requests!(enum NameServer { $($n)* });

        /// The row of a request code; `None` if no server handles it.
        pub fn row(code: i32) -> Option<&'static Row> {
            Some(match code {
                $($i_code => requests!(Handler::Inline(Inline::$i), $i_for, $i_limit, $i_rights),)*
                $($t_code => requests!(Handler::Task(HandledBy::$by, Task::$t), $t_for, $t_limit, $t_rights),)*
                $($n_code => requests!(Handler::NameServer(NameServer::$n), $n_for, $n_limit, $n_rights),)*
                _ => return None,
            })
        }
    };
    (enum $section:ident { $($name:ident)* }) => {
        /// The requests of one kind of [`Handler`], under RocketMQ's names.
        #[allow(non_camel_case_types)]
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum $section { $($name),* }
    };
    ($handler:expr, $purpose:ident, $limit:ident, $rights:expr) => {
        &Row { handler: $handler, purpose: Purpose::$purpose, limit: Limit::$limit, rights: &$rights }
    };
}

macro_rules! queries {
    ($($query:ident = $name:literal: $rights:expr;)*) => {
        /// A table that tools ask for by its name, in the field `statsName` of request 315.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Query { $($query),* }

        impl Query {
            pub const NAMES: &[&str] = &[$($name),*];

            pub fn named(name: &str) -> Option<Query> {
                match name {
                    $($name => Some(Query::$query),)*
                    _ => None,
                }
            }

            pub fn name(self) -> &'static str {
                Query::NAMES[self as usize]
            }

            /// What the query needs beside the rights of its request.
            pub fn rights(self) -> &'static [Right] {
                match self {
                    $(Query::$query => &$rights,)*
                }
            }
        }
    };
}
