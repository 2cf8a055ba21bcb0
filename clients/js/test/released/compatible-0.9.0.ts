// The type checker fails here if a program written against release 0.9.0 would no longer compile.
import * as index from "../../src/index.js";
import type * as oldIndex from "./index-0.9.0.js";
import * as publish from "../../src/publish.js";
import type * as oldPublish from "./publish-0.9.0.js";
import * as rooms from "../../src/rooms.js";
import type * as oldRooms from "./rooms-0.9.0.js";
import * as react from "../../src/react.js";
import type * as oldReact from "./react-0.9.0.js";
import * as backend from "../../src/backend.js";
import type * as oldBackend from "./backend-0.9.0.js";

/** New has every field of Old, optional ones too. */
type Keeps<Old, New extends Record<keyof Old, unknown>> = [Old, New];

export const modules: [typeof oldIndex, typeof oldPublish, typeof oldRooms, typeof oldReact, typeof oldBackend] = [index, publish, rooms, react, backend];

export type Names = [
  Keeps<oldIndex.Why, Required<index.Why>>,
  Keeps<oldIndex.Message, Required<index.Message>>,
  Keeps<oldIndex.Gap, Required<index.Gap>>,
  Keeps<oldIndex.Presence, Required<index.Presence>>,
  Keeps<oldIndex.PushError, Required<index.PushError>>,
  Keeps<oldIndex.Options, Required<index.Options>>,
  Keeps<oldIndex.SubscriptionOptions, Required<index.SubscriptionOptions>>,
  Keeps<oldIndex.Subscription, Required<index.Subscription>>,
  Keeps<oldIndex.Connection, Required<index.Connection>>,
  index.State,
  index.SocketClass,
  Keeps<oldPublish.Message, Required<publish.Message>>,
  Keeps<oldPublish.Result, Required<publish.Result>>,
  Keeps<oldPublish.Options, Required<publish.Options>>,
  Keeps<oldPublish.Publisher, Required<publish.Publisher>>,
  Keeps<oldRooms.Member, Required<rooms.Member>>,
  Keeps<oldRooms.RoomOptions, Required<rooms.RoomOptions>>,
  Keeps<oldRooms.HistoryPage, Required<rooms.HistoryPage>>,
  Keeps<oldRooms.Room, Required<rooms.Room>>,
  Keeps<oldRooms.RoomConnection, Required<rooms.RoomConnection>>,
  Keeps<oldRooms.SavedText, Required<rooms.SavedText>>,
  Keeps<oldRooms.TextStream, Required<rooms.TextStream>>,
  Keeps<oldRooms.TextOptions, Required<rooms.TextOptions>>,
  Keeps<oldReact.ConnectionStatus, Required<react.ConnectionStatus>>,
  Keeps<oldReact.SubscriptionStatus, Required<react.SubscriptionStatus>>,
  Keeps<oldReact.PresenceStatus, Required<react.PresenceStatus>>,
  Keeps<oldBackend.Claims, Required<backend.Claims>>,
  Keeps<oldBackend.SubscriptionClaims, Required<backend.SubscriptionClaims>>,
  Keeps<oldBackend.WebhookEvent, Required<backend.WebhookEvent>>,
  Keeps<oldBackend.Webhook, Required<backend.Webhook>>,
  Keeps<oldBackend.Coverage, Required<backend.Coverage>>,
  Keeps<oldBackend.User, Required<backend.User>>,
  Keeps<oldBackend.Members, Required<backend.Members>>,
  Keeps<oldBackend.Moved, Required<backend.Moved>>,
  Keeps<oldBackend.Kicked, Required<backend.Kicked>>,
  Keeps<oldBackend.Messages, Required<backend.Messages>>,
  Keeps<oldBackend.Backlog, Required<backend.Backlog>>,
  Keeps<oldBackend.Step, Required<backend.Step>>,
  Keeps<oldBackend.History, Required<backend.History>>,
  Keeps<oldBackend.Job, Required<backend.Job>>,
  Keeps<oldBackend.ServerApi, Required<backend.ServerApi>>,
  Keeps<oldBackend.Followed, Required<backend.Followed>>,
  Keeps<oldBackend.FullServerApi, Required<backend.FullServerApi>>,
  Keeps<oldBackend.Revocation, Required<backend.Revocation>>,
  Keeps<oldBackend.Erased, Required<backend.Erased>>,
  Keeps<oldBackend.Wiped, Required<backend.Wiped>>,
  Keeps<oldBackend.RevokingServerApi, Required<backend.RevokingServerApi>>,
  Keeps<oldBackend.ReportingServerApi, Required<backend.ReportingServerApi>>,
  backend.Deletion,
  backend.WebhookHeaders,
];
