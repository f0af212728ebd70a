/** The modules that the API and the worker share. Their settings come from a .env file. */
import "reflect-metadata";
import { BullModule } from "@nestjs/bullmq";
import { ConfigModule, ConfigService } from "@nestjs/config";

export const queueModules = [
  ConfigModule.forRoot({ isGlobal: true }),
  BullModule.forRootAsync({
    inject: [ConfigService],
    useFactory: (config: ConfigService) => ({ connection: { url: config.getOrThrow<string>("REDIS_URL") } }),
  }),
  BullModule.registerQueue({ name: "mails" }),
];
