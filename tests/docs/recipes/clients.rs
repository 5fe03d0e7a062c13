//! Opens the connections and fills the caches that a recipe promises to keep.

use std::net::TcpStream;

use super::request::{Exchange, is_open};
use super::workload::Workload;
use crate::support::recipes;

/// The number of connections or cache entries.
const COUNT: u8 = 30;

/// A client whose request succeeds only while its connection or its cache entry exists.
struct Client {
    /// `None` if the client connects for each request.
    connection: Option<TcpStream>,
    request: Exchange,
}

/// The clients of a program.
pub struct Clients(Vec<Client>);

impl Clients {
    /// Creates the clients, and sends the first request of each.
    pub fn connect(workload: &Workload<'_>, data: &recipes::Clients) -> Clients {
        let client = |index| {
            let id = format!("{index:02}");
            let request = Exchange::new(workload, &data.request, &id);
            let connection = (!data.reconnect).then(|| {
                let mut stream = request.connect().expect("a connection");
                for step in &data.session {
                    let step = Exchange::new(workload, step, &id);
                    step.on(&mut stream).expect("a session");
                }
                stream
            });
            Client {
                connection,
                request,
            }
        };
        let mut clients = Clients((0..COUNT).map(client).collect());
        clients.assert_kept();
        clients
    }

    #[track_caller]
    pub fn assert_kept(&mut self) {
        for (index, client) in self.0.iter_mut().enumerate() {
            let result = match &mut client.connection {
                Some(stream) => {
                    assert!(is_open(stream), "client {index} lost its connection");
                    client.request.on(stream)
                }
                None => client.request.on_new_connection(),
            };
            assert!(result.is_ok(), "client {index} has no response: {result:?}");
        }
    }
}
