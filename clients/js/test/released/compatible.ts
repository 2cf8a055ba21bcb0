// The type checker fails here if a program written against a release would no longer compile.
import * as client from "../../src/index.js";
import * as publish from "../../src/publish.js";
import type * as oldClient from "./index-0.2.0.js";
import type * as oldPublish from "./publish-0.2.0.js";

export const modules: [typeof oldClient, typeof oldPublish] = [client, publish];

/** New has every field of Old, optional ones too. */
export type Keeps<Old, New extends Record<keyof Old, unknown>> = [Old, New];

export type Names = [
  Keeps<oldClient.Why, Required<client.Why>>,
  Keeps<oldClient.Message, Required<client.Message>>,
  Keeps<oldClient.Gap, Required<client.Gap>>,
  Keeps<oldClient.Presence, client.Presence>,
  Keeps<oldClient.Options, Required<client.Options>>,
  Keeps<oldClient.Connection, client.Connection>,
  Keeps<oldPublish.Message, Required<publish.Message>>,
  Keeps<oldPublish.Result, Required<publish.Result>>,
  Keeps<oldPublish.Options, Required<publish.Options>>,
  Keeps<oldPublish.Publisher, publish.Publisher>,
  client.State,
  client.SocketClass,
];
