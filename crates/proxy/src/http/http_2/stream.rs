//! One stream of a client, from its head to its end. A reset keeps its code in both directions.

use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Poll, ready};

use bellwether_proxy_framing::headers::{ANSWER_HEAD_BYTES_MAX, Relayed, Step};
use bellwether_proxy_framing::http_2::heads::{self, Head, grpc_unavailable, is_grpc, remove_own};
use bellwether_proxy_framing::own::{Flaw, Own};
use bytes::Bytes;
use h2::server::SendResponse;
use h2::{Reason, RecvStream, SendStream};
use hyper::{Method, Request, Response};
use tokio::time::timeout;

use super::Connection;
use super::exchange::{Http2Exchange, Upload};
use super::flow::Flow;
use crate::ReleaseHold;
use crate::http::answers::{Loss, refused, unavailable, warn_of};
use crate::http::forward::forward;
use crate::http::kept::Kept;
use crate::http::wire::LINGER_TIMEOUT;
use crate::route::Obstacle;

/// How an answer has ended.
enum Ending {
    Complete,
    /// The next hop has not ended it.
    Broken,
    /// The client has reset the stream, or has gone.
    Cancelled(Option<Reason>),
}

/// It packs the head at once, because all connections may run before the result does.
pub(super) fn begin(
    connection: Rc<Connection>,
    request: Request<RecvStream>,
    respond: SendResponse<Bytes>,
) -> impl Future<Output = ()> {
    let (head, body) = request.into_parts();
    let (wants_text, head) = (head.method != Method::HEAD, Head::of(head, &connection.client));
    pass(connection, head, body, respond, wants_text)
}

async fn pass(
    connection: Rc<Connection>,
    head: Result<(Head, Option<Relayed>), Flaw>,
    body: RecvStream,
    respond: SendResponse<Bytes>,
    wants_text: bool,
) {
    let (has_body, router) = (!body.is_end_stream(), &connection.router);
    let is_relayed = matches!(head, Ok((_, Some(_))));
    let (upload, respond, mut place) =
        (RefCell::new(Upload::new(body, Rc::clone(&connection.pace))), RefCell::new(respond), None);
    let cancelled = poll_fn(|context| {
        upload.borrow_mut().flow.receive(context);
        if let Some(reason) = upload.borrow().refusal(router) {
            respond.borrow_mut().send_reset(reason);
        }
        respond.borrow_mut().poll_reset(context).map(Result::ok)
    });
    let forwarded = async {
        let (head, relayed) = head.map_err(|flaw| refused(router, flaw))?;
        place = connection.place().await;
        match (&place, &relayed) {
            (None, Some(_)) => return Err(Own::Step(Step::Full)),
            (None, None) => return Err(unavailable(router, &Obstacle::Full(router.slots.limit))),
            (Some(_), _) => {}
        }
        let mut exchange =
            Http2Exchange { connection: &connection, head, has_body, upload: &upload, respond: &respond, seat: None };
        forward(router, &mut exchange, relayed).await
    };
    let forwarded = tokio::select! {
        biased;
        reason = cancelled => return upload.borrow_mut().cancel(reason),
        forwarded = forwarded => forwarded,
    };
    let (upload, mut respond) = (upload.into_inner(), respond.into_inner());
    match forwarded {
        Ok((Ok(answer), release)) => pass_answer(&connection, answer, respond, upload, release).await,
        Ok((Err(Reason::REFUSED_STREAM), release)) if is_relayed => {
            drop((upload, release));
            answer_itself(respond, Own::Step(Step::StreamRefused), wants_text);
        }
        Ok((Err(reason), release)) => {
            drop((upload, release));
            connection.pace.written().await;
            respond.send_reset(for_client(reason));
        }
        Err(own) => {
            drop(upload);
            answer_itself(respond, own, wants_text);
        }
    }
    // Its last frames take memory until then.
    if place.is_some() {
        connection.pace.caught_up().await;
    }
}

/// Its calls fail only if the client has gone.
fn answer_itself(mut respond: SendResponse<Bytes>, own: Own, wants_text: bool) {
    let text = Some(own.text()).filter(|text| wants_text && !text.is_empty());
    if let (Ok(mut stream), Some(text)) = (respond.send_response(heads::own(own), text.is_none()), text) {
        stream.send_data(text.into(), true).ok();
    }
}

async fn pass_answer(
    connection: &Connection,
    answer: Response<RecvStream>,
    mut respond: SendResponse<Bytes>,
    mut upload: Upload,
    release: Option<ReleaseHold>,
) {
    let (mut head, body) = answer.into_parts();
    remove_own(&mut head.headers);
    let (is_empty, is_grpc) = (body.is_end_stream(), is_grpc(&head.headers));
    let Ok(mut client) = respond.send_response(Response::from_parts(head, ()), is_empty) else { return };
    let pace = Rc::clone(&upload.to.as_ref().expect("it has answered").seat.pace);
    let mut answer = Flow::new(body, pace, ANSWER_HEAD_BYTES_MAX, Kept::default());
    upload.flow.kept = Kept::default();
    let ending = poll_fn(|context| {
        if is_empty {
            return Poll::Ready(Ending::Complete);
        }
        answer.receive(context);
        // If the next hop takes no more, the answer may still be complete.
        _ = upload.poll_pass(context);
        if let Some(reason) = upload.refusal(&connection.router) {
            client.send_reset(reason);
        }
        if let Poll::Ready(reason) = client.poll_reset(context) {
            return Poll::Ready(Ending::Cancelled(reason.ok()));
        }
        if answer.error().is_some() {
            return Poll::Ready(Ending::Broken);
        }
        answer
            .poll_send(context, &mut client, &connection.pace)
            .map(|it| it.map_or(Ending::Cancelled(None), |()| Ending::Complete))
    });
    match ending.await {
        Ending::Complete => finish_upload(connection, upload, client).await,
        Ending::Cancelled(reason) => upload.cancel(reason),
        Ending::Broken => {
            let error = answer.error().expect("it is broken");
            let reason = error.reason().filter(|_| error.is_reset() && error.is_remote());
            if reason.is_none() {
                report(connection, &upload, error);
            }
            drop((upload, release));
            let rest = poll_fn(|context| answer.poll_send(context, &mut client, &connection.pace));
            timeout(LINGER_TIMEOUT, rest).await.ok();
            if is_grpc && reason.is_none() {
                // Its clients take a reset stream for a bug, and a lost connection for a reason to call again.
                client.send_trailers(grpc_unavailable()).ok();
            } else {
                connection.pace.written().await;
                client.send_reset(reason.map_or(Reason::INTERNAL_ERROR, for_client));
            }
        }
    }
}

/// Passes on the rest of an upload whose answer has ended.
async fn finish_upload(connection: &Connection, mut upload: Upload, mut client: SendStream<Bytes>) {
    let undelivered = poll_fn(|context| {
        let is_delivered = upload.poll_pass(context) == Poll::Ready(true);
        if let Some(error) = upload.flow.error() {
            upload.cancel(error.reason());
            upload.refusal(&connection.router);
        } else if !is_delivered {
            return Poll::Ready(Some(ready!(upload.to.as_mut().expect("it has answered").stream.poll_reset(context))));
        }
        Poll::Ready(None)
    });
    let reason = match undelivered.await {
        // With `NO_ERROR` the next hop wants no more. h2 tells the client the same when the stream is dropped.
        None | Some(Ok(Reason::NO_ERROR)) => return,
        Some(Ok(reason)) => reason,
        Some(Err(error)) => {
            report(connection, &upload, &error);
            Reason::INTERNAL_ERROR
        }
    };
    drop(upload);
    connection.pace.written().await;
    client.send_reset(reason);
}

/// An application that ends its own answer knows why, so that is not logged.
fn report(connection: &Connection, upload: &Upload, error: &h2::Error) {
    let seat = &upload.to.as_ref().expect("it has answered").seat;
    let loss = seat.loss(error);
    if !matches!(loss, Loss::Ended(_)) {
        warn_of(&connection.router, &seat.route, &loss);
    }
}

/// Some clients take an answer that is reset with `NO_ERROR` for complete, also if its end has not come.
fn for_client(reason: Reason) -> Reason {
    if reason == Reason::NO_ERROR { Reason::INTERNAL_ERROR } else { reason }
}
