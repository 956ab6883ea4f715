//! The items of `raftmq::remoting`.

pub use raftmq_net::remoting::{
    Admission, ClientOptions, Connection, ExtFields, ExtValue, ExtWriter, FieldError, FrameError,
    FrameLimits, InvokeError, Language, RemotingClient, RemotingCommand, RemotingServer, Request,
    RequestHandler, RequestTemplate, Responder, Security, SerializeType, ServerOptions,
    ServerSecurity, Shortcut, listen_if_free,
};

pub mod binary_header {
    pub use raftmq_net::remoting::binary_header::decode;
}

pub mod client {
    pub use raftmq_net::remoting::client::{
        ClientOptions, RemotingClient, RequestTemplate, Security,
    };
}

pub mod command {
    pub use raftmq_net::remoting::command::{
        FLAG_ONEWAY, FLAG_RESPONSE, Language, RemotingCommand, SerializeType, VERSION,
    };
}

pub mod connection {
    pub use raftmq_net::remoting::connection::{Connection, InvokeError, Request, RequestHandler};
}

pub mod encode {
    pub use raftmq_net::remoting::encode::{ExtValue, ExtWriter, HeaderParts, put_header};
}

pub mod ext_fields {
    pub use raftmq_net::remoting::ext_fields::{ExtFields, FieldError};
}

pub mod frame {
    pub use raftmq_net::remoting::frame::{FrameError, FrameLimits, PREFIX_BYTES, decode, encode};
}

pub mod header {
    pub use raftmq_net::remoting::header::{
        AckHeader, AllConsumeStatsHeader, Boundary, BrokerHeader, BrokerNameHeader,
        ChangeInvisibleTimeHeader, CheckTransactionHeader, CloneOffsetsHeader, ClusterHeader,
        ConsumeStatsHeader, ConsumerGroupHeader, ConsumerStatusHeader, CreateTopicHeader,
        DecodeHeader, DeleteGroupHeader, DeleteTopicFromNamesrvHeader, EncodeHeader,
        EndTransactionHeader, FieldSink, GetMaxOffsetHeader, GetRouteInfoHeader, GroupHeader,
        GroupInTopicHeader, KvConfigHeader, KvNamespaceHeader, NotificationHeader, PeekHeader,
        PollingInfoHeader, PopHeader, PopLiteHeader, ProducerGroupHeader, PullHeader,
        PullResponseHeader, PushReplyHeader, PutKvConfigHeader, QueryConsumeQueueHeader,
        QueryConsumerOffsetHeader, QueryMessageHeader, QueueHeader, RecallHeader,
        RegisterBrokerHeader, ResetOffsetHeader, ResumeTransactionHeader, SearchOffsetHeader,
        SendBackHeader, SendHeader, SendResponseHeader, StatsHeader, TopicHeader,
        TransferLeaderHeader, UnregisterClientHeader, UpdateConsumerOffsetHeader,
        ViewMessageHeader,
    };
}

pub mod json_header {
    pub use raftmq_net::remoting::json_header::{HeaderError, decode};
}

pub mod limits {
    pub use raftmq_net::remoting::limits::{
        ACCEPT_PAUSE, ANSWER_BYTES_MAX, BACKLOG_BYTES_MAX, BODY_BYTES_QUEUED,
        CLIENT_OUTBOUND_BYTES_MAX, CONNECT_TIMEOUT, CONNECTIONS_MAX, DETACHED_AFTER, DRAIN_TIMEOUT,
        EXT_FIELDS_MAX, FRAME_BYTES_MAX, HEADER_DEPTH_MAX, HEADER_ROOM_BYTES, IDLE_CLOSE,
        IDLE_SWEEPS, IN_FLIGHT_MAX, KERNEL_UNSENT_BYTES_MAX, LISTEN_BACKLOG,
        OUTBOUND_BUFFER_BYTES_KEPT, OUTBOUND_BYTES_MAX, READ_BUFFER_BYTES_MAX,
        READ_BUFFER_BYTES_MIN, ROOM_LOOK, ROOM_WAIT_MAX, TIMEOUT_SWEEP,
    };
}

pub mod responder {
    pub use raftmq_net::remoting::responder::Responder;
}

pub mod server {
    pub use raftmq_net::remoting::server::{RemotingServer, ServerOptions, ServerSecurity};
}

pub mod signature {
    pub use raftmq_net::remoting::signature::{
        ACCESS_KEY, is_signed, is_signed_with, is_text_signed_with, sign,
    };
}
